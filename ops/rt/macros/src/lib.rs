//! The attribute that `nexus-rt` exports as `boxed`.
//!
//! All borrowed arguments share one lifetime. `async-recursion` and `async-trait` give each its
//! own, with bounds between them. With such bounds, rustc does not cache its proofs of `Send`, and
//! takes up to ten times as long to check a crate.

use proc_macro::TokenStream;
use quote::{ToTokens, quote};
use syn::visit_mut::VisitMut;
use syn::{ItemFn, Lifetime, Receiver, ReceiverKind, ReturnType, TypeReference, parse_quote};

/// `#[boxed(?Send)]` is for a future that cannot move between threads.
#[proc_macro_attribute]
pub fn boxed(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut function = syn::parse_macro_input!(item as ItemFn);
    let send = match arguments.to_string().replace(' ', "").as_str() {
        "" => quote!(+ ::core::marker::Send),
        "?Send" => quote!(),
        _ => return error(&function, "the only argument of #[boxed] is ?Send"),
    };
    if function.sig.asyncness.take().is_none() {
        return error(&function, "#[boxed] needs an async fn");
    }
    let mut shared = SharedLifetime::default();
    for input in &mut function.sig.inputs {
        shared.visit_fn_arg_mut(input);
    }
    let mut lifetime = quote!();
    if shared.is_used {
        function.sig.generics.params.insert(0, parse_quote!('boxed));
        lifetime = quote!(+ 'boxed);
    }
    let output = match &function.sig.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => output.to_token_stream(),
    };
    function.sig.output = parse_quote! {
        -> ::core::pin::Pin<Box<dyn ::core::future::Future<Output = #output> #send #lifetime>>
    };
    let body = &function.block;
    *function.block = parse_quote!({ Box::pin(async move #body) });
    function.into_token_stream().into()
}

fn error(function: &ItemFn, message: &str) -> TokenStream {
    syn::Error::new_spanned(&function.sig, message).into_compile_error().into()
}

/// Gives `'boxed` to `&self` and to each outermost reference. Inner lifetimes outlive it anyway.
#[derive(Default)]
struct SharedLifetime {
    is_used: bool,
}

impl SharedLifetime {
    fn fill(&mut self, lifetime: &mut Option<Lifetime>) {
        self.is_used |= lifetime.is_none();
        lifetime.get_or_insert_with(|| parse_quote!('boxed));
    }
}

impl VisitMut for SharedLifetime {
    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        if let ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
            self.fill(lifetime);
        } else {
            syn::visit_mut::visit_receiver_mut(self, receiver);
        }
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        self.fill(&mut reference.lifetime);
    }
}
