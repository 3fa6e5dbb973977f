//! Rules that keep one step in each statement: no tuple assignments, and no conditions in filters.
//!
//! The rules read tokens. Strings and comments are therefore never findings, and the bodies of
//! macros such as `html!` and `select!`, which a parser would skip, are checked like other code.

use proc_macro2::{Delimiter, TokenStream, TokenTree};

use crate::{Finding, Tree};

/// The methods whose closure must test its argument. `any` and `all` are not among them, because
/// on a range they repeat a call, and neither is `retain`, which can draw a random sample.
const FILTERS: [&str; 7] =
    ["filter", "take_if", "take_while", "skip_while", "is_some_and", "is_none_or", "is_ok_and"];

/// Finds tuple assignments, and filters that ignore their argument.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.rust() {
        match text.parse() {
            Ok(stream) => check_stream(path, stream, &mut findings),
            Err(error) => findings.push(Finding::new(
                path,
                error.span().start().line,
                "the file cannot be split into tokens",
                "close its brackets, strings and comments",
            )),
        }
    }
    findings
}

fn check_stream(path: &str, stream: TokenStream, findings: &mut Vec<Finding>) {
    let tokens = Vec::from_iter(stream);
    for (at, token) in tokens.iter().enumerate() {
        let TokenTree::Group(group) = token else { continue };
        let (before, rest) = tokens.split_at(at);
        let line = || group.span().start().line;
        if is_tuple_assignment(before.last(), rest) {
            findings.push(Finding::new(
                path,
                line(),
                "several values are assigned as a tuple",
                "write one statement for each value",
            ));
        }
        if let Some(method) = filter_method(before)
            && ignores_argument(&Vec::from_iter(group.stream()))
        {
            findings.push(Finding::new(
                path,
                line(),
                format!("the closure of `{method}` ignores its argument"),
                "write the condition as an `if`, a let chain or an early return",
            ));
        }
        check_stream(path, group.stream(), findings);
    }
}

/// Returns whether the tokens start with `(a, b) = (x, y)`, as a whole statement and not a swap.
fn is_tuple_assignment(previous: Option<&TokenTree>, tokens: &[TokenTree]) -> bool {
    let is_let = match previous {
        Some(TokenTree::Ident(word)) if word == "let" => true,
        // After a name, the parentheses hold arguments. After a colon, they are a type.
        Some(TokenTree::Ident(_)) => return false,
        Some(token) if is_punct(token, ':') => return false,
        Some(_) | None => false,
    };
    let [left, rest @ ..] = tokens else { return false };

    let has_type = is_let && rest.first().is_some_and(|token| is_punct(token, ':'));
    let mut rest = rest.iter().peekable();
    if has_type {
        while rest.next_if(|token| !is_punct(token, '=') && !is_punct(token, ';')).is_some() {}
    }
    if !rest.next().is_some_and(|token| is_punct(token, '=')) {
        return false;
    }
    let Some(right) = rest.next() else { return false };

    // A refutable match continues with `else`, a block or `&&`. A comma ends the arm of a `match`.
    if !rest.next().is_none_or(|token| is_punct(token, ';') || is_punct(token, ',')) {
        return false;
    }
    let targets = tuple_elements(left);
    let values = tuple_elements(right);
    let is_swap = targets != values
        && targets.iter().all(|target| values.contains(target))
        && values.iter().all(|value| targets.contains(value));
    targets.len() > 1 && values.len() > 1 && !is_swap
}

/// Returns the text of each element of a tuple. Any other token has no elements.
fn tuple_elements(token: &TokenTree) -> Vec<String> {
    let TokenTree::Group(group) = token else { return Vec::new() };
    if group.delimiter() != Delimiter::Parenthesis {
        return Vec::new();
    }
    let tokens = Vec::from_iter(group.stream());
    let elements = tokens.split(|token| is_punct(token, ',')).filter(|element| !element.is_empty());
    elements.map(|element| element.iter().map(ToString::to_string).collect()).collect()
}

/// Returns the method of [`FILTERS`] with which the tokens end.
fn filter_method(tokens: &[TokenTree]) -> Option<&'static str> {
    match tokens {
        [.., dot, TokenTree::Ident(name)] if is_punct(dot, '.') => {
            FILTERS.into_iter().find(|method| name == method)
        }
        _ => None,
    }
}

/// Returns whether the tokens are a closure whose parameter binds no name for use. The compiler
/// warns of any other unused parameter.
fn ignores_argument(tokens: &[TokenTree]) -> bool {
    let closure = match tokens {
        [TokenTree::Ident(word), rest @ ..] if word == "move" => rest,
        _ => tokens,
    };
    let [bar, rest @ ..] = closure else { return false };
    let mut pattern = rest.iter().take_while(|it| !is_punct(it, '|') && !is_punct(it, ':'));
    is_punct(bar, '|') && !pattern.any(has_name)
}

/// Returns whether a part of a pattern has a name that does not start with an underscore.
fn has_name(token: &TokenTree) -> bool {
    match token {
        TokenTree::Ident(name) => !name.to_string().starts_with('_'),
        TokenTree::Group(group) => group.stream().into_iter().any(|token| has_name(&token)),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    }
}

fn is_punct(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == character)
}
