//! Tests of the diff parser.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::*;

const DIFF: &str = r#"diff --git a/a b/cart.py b/a b/cart.py
index 1111111..2222222 100644
--- a/a b/cart.py
+++ b/a b/cart.py
@@ -5,2 +7,3 @@ def total():
 kept
--- a removed comment
\ No newline at end of file
+<b>new</b>
+++ an added line
diff --git a/old.png b/logo.png
similarity index 90%
rename from old.png
rename to logo.png
GIT binary patch
literal 5
McmZQzU|?VY0000

diff --git "a/line\nbreak \"\303\274\"\351" "b/line\nbreak \"\303\274\"\351"
old mode 100644
new mode 100755
diff --git a/Cargo.lock b/Cargo.lock
deleted file mode 100644
--- a/Cargo.lock
+++ /dev/null
@@ -1 +0,0 @@
-gone
"#;

fn texts(file: &File) -> Vec<&str> {
    file.lines.iter().map(|line| line.text.as_str()).collect()
}

#[test]
fn diff_is_split_into_files_with_line_numbers() {
    let diff = parse(DIFF.as_bytes());
    let cart = &diff.files[0];
    assert_eq!((cart.name.as_str(), cart.added, cart.removed), ("a b/cart.py", 2, 1));
    let numbers: Vec<_> = cart.lines.iter().map(|line| (line.old, line.new)).collect();
    let expected =
        [(None, None), (Some(5), Some(7)), (Some(6), None), (None, Some(8)), (None, Some(9))];
    assert_eq!(numbers, expected);
    assert_eq!(cart.lines[2].ending, Ending::Missing);
}

#[test]
fn headers_give_renames_modes_and_quoted_names() {
    let diff = parse(DIFF.as_bytes());
    let [_cart, logo, odd, lock] = diff.files.as_slice() else { panic!("{diff:?}") };
    assert_eq!((logo.name.as_str(), logo.old_name.as_deref()), ("logo.png", Some("old.png")));
    assert!(logo.is_binary && logo.lines.is_empty() && logo.status == Status::Renamed);
    assert_eq!(odd.name, r#"line\nbreak "ü"\xe9"#);
    assert_eq!(odd.new_mode.as_deref(), Some("100755"));
    assert_eq!((lock.name.as_str(), lock.status), ("Cargo.lock", Status::Deleted));
    assert!(lock.is_generated && !logo.is_generated);
}

#[test]
fn diff_without_headers_is_shown_whole() {
    let diff = parse(b"--- a\n+oil\nnot a diff");
    assert_eq!((diff.files.len(), diff.files[0].name.as_str()), (1, ""));
    assert_eq!(texts(&diff.files[0]), ["-- a", "oil", "not a diff"]);
    assert!(parse(b"").files.is_empty());
}

#[test]
fn plain_headers_count_only_outside_a_hunk() {
    let diff = parse(b"--- x\t2026\n+++ x\t2026\n@@ -1 +1 @@\n--- a\n+++ b\n--- y\n+++ y\n+c\n");
    assert_eq!(Vec::from_iter(diff.files.iter().map(|file| file.name.as_str())), ["x", "y"]);
    assert_eq!(texts(&diff.files[0]), ["@@ -1 +1 @@", "-- a", "++ b"]);
}

#[test]
fn invalid_utf8_and_direction_marks_are_escaped() {
    let diff = parse(b"+caf\xe9 \xe2\x80\xaeevil\x1b[0m\r\n-plain\n");
    assert_eq!(texts(&diff.files[0]), [r"caf\xe9 \u{202e}evil\u{1b}[0m", "plain"]);
    assert!(diff.files[0].has_escapes && diff.files[0].has_mixed_endings);
}

#[test]
fn long_line_is_cut_between_characters_and_counted() {
    let diff = parse(format!("+{}\n+next\n", "ü".repeat(500_000)).as_bytes());
    let file = &diff.files[0];
    let line = &diff.files[0].lines[0];
    assert_eq!(line.text.len() + line.bytes_left_out, 1_000_000);
    assert!(line.text.len() < LINE_BYTES_MAX && !file.has_escapes && file.lines.len() == 2);
}

#[test]
fn huge_file_is_counted_and_leaves_room_for_the_next() {
    let huge = "+x\n".repeat(200_000);
    let diff = parse(format!("diff --git a/a b/a\n{huge}diff --git a/b b/b\n+y\n").as_bytes());
    let file = &diff.files[0];
    assert!(file.is_large() && file.lines_left_out > 0);
    assert_eq!((file.added, file.lines.len() + file.lines_left_out), (200_000, 200_000));
    assert_eq!(texts(&diff.files[1]), ["y"]);
}

fn input() -> impl Strategy<Value = Vec<u8>> {
    let known: Vec<Vec<u8>> = DIFF.split_inclusive('\n').map(Vec::from).collect();
    let noise = prop::collection::vec(any::<u8>(), 0..8);
    let piece = prop_oneof![4 => prop::sample::select(known), 1 => noise];
    prop::collection::vec(piece, 0..40).prop_map(|pieces| pieces.concat())
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(28), ..Config::default() })]

    #[test]
    fn result_does_not_depend_on_the_pieces(bytes in input(), size in 1..40_usize) {
        let mut parser = Parser::default();
        bytes.chunks(size).for_each(|piece| parser.feed(piece));
        prop_assert_eq!(parser.finish(), parse(&bytes));
    }

    #[test]
    fn chunks_cover_all_lines_and_texts_have_no_control_characters(bytes in input()) {
        for file in parse(&bytes).files {
            let covered: usize = file.chunks.iter().map(|chunk| file.lines_of(chunk).len()).sum();
            prop_assert_eq!(covered, file.lines.len());
            let all = texts(&file).concat().replace('\t', "") + &file.name;
            prop_assert!(!all.contains(char::is_control));
        }
    }
}
