//! Words that must not stand in the tree: notes of unfinished work, tests ignored without a reason, comments without a subject, and
//! names for which the field has a word.

use super::report::TidyReport;
use super::source_tree::SourceTree;

/// The words that are forbidden. They are spelled in two halves, so that this file does not hold them.
const WORDS: [&str; 3] = [
    concat!("TO", "DO"),
    concat!("FIX", "ME"),
    concat!("XX", "X"),
];
/// The substrings that are forbidden anywhere in Rust files. An ignored test needs a reason; `make check` runs it all the same.
const PARTS: [&str; 2] = [concat!("todo", "!("), concat!("#[ig", "nore]")];
/// Names that Rust code must not declare, each with the usual ones. CONTRIBUTING.md has the whole table.
const NAMES: [(&str, &str); 4] = [
    ("asked", "request, requested"),
    ("look", "poll"),
    ("shown", "view"),
    ("tell", "report, notify"),
];
/// Words that must not be any part of a declared snake-case name, a test's name included.
const NAME_PARTS: [(&str, &str); 5] = [
    ("judge", "evaluate, authorize, check"),
    ("keeper", "a noun for its job"),
    ("moment", "point in time, timestamp"),
    ("tend", "reconcile"),
    ("told", "reported, event"),
];

/// Checks every file but Markdown for the forbidden words. Documentation may mention them.
pub(crate) fn check(tree: &SourceTree, report: &mut TidyReport) {
    for file in tree.files().iter().filter(|file| !file.has_ending(".md")) {
        for (number, line) in file.text.lines().enumerate() {
            let word = WORDS.iter().find(|word| holds_word(line, word));
            let part = PARTS
                .iter()
                .filter(|_| file.has_ending(".rs"))
                .find(|part| line.contains(**part));
            if file.has_ending(".rs") && lacks_subject(line) {
                report.error(
                    format!("{}:{}", file.path, number + 1),
                    String::from(
                        "a comment names its subject, and does not begin with What, Who or Whom",
                    ),
                );
            }
            if let Some((name, usual)) = unusual_name(line).filter(|_| file.has_ending(".rs")) {
                report.error(
                    format!("{}:{}", file.path, number + 1),
                    format!("use the field's word instead of `{name}`: {usual}"),
                );
            }
            if let Some(found) = word.or(part) {
                report.error(
                    format!("{}:{}", file.path, number + 1),
                    format!("`{found}` does not belong in the tree"),
                );
            }
        }
    }
}

fn lacks_subject(line: &str) -> bool {
    let mut words = line.split_whitespace();
    matches!(words.next(), Some("//" | "///" | "//!"))
        && matches!(words.next(), Some("What" | "Who" | "Whom"))
}

/// The entry of [`NAMES`] or [`NAME_PARTS`] for a variable, constant, function or type that this line declares.
fn unusual_name(line: &str) -> Option<(&'static str, &'static str)> {
    let code = line.split(['"', '/']).next()?;
    let words =
        Vec::from_iter(code.split(|letter: char| !letter.is_alphanumeric() && letter != '_'));
    let keywords = ["let", "mut", "const", "fn", "struct", "enum", "trait"];
    let mut declarations = words.windows(2).filter(|pair| keywords.contains(&pair[0]));
    declarations.find_map(|pair| {
        let declared = pair[1].to_ascii_lowercase();
        let has_part = |word: &str| declared.split('_').any(|part| part == word);
        let whole = NAMES.into_iter().find(|(name, _)| declared == *name);
        whole.or_else(|| NAME_PARTS.into_iter().find(|(word, _)| has_part(word)))
    })
}

fn holds_word(line: &str, word: &str) -> bool {
    line.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .any(|found| found == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_work_is_found_by_whole_words() {
        let note = concat!("// TO", "DO: later\n");
        let unfinished = concat!("//! A.\nfn a() { todo", "!() }\n");
        let ignored = concat!("//! B.\n#[ig", "nore]\n#[ig", "nore = \"slow\"]\n");
        let template = concat!("mktemp /run/a.XX", "XXXX\n");
        let tree = SourceTree::of(&[
            ("a.py", note),
            ("b.rs", unfinished),
            ("c.rs", ignored),
            ("d.sh", template),
            ("e.md", note),
            ("f.rs", "//! What it is.\n"),
        ]);
        let mut report = TidyReport::default();
        check(&tree, &mut report);
        let places: Vec<&str> = report.errors().iter().map(|f| f.place.as_str()).collect();
        assert_eq!(places, ["a.py:1", "b.rs:2", "c.rs:2", "f.rs:1"]);
    }

    #[test]
    fn a_declared_name_must_be_the_fields() {
        let code = concat!(
            "let mut told = 1;\npub struct Shown;\nconst ROUNDS_UNTIL_TOLD: u8 = 1;\n",
            "fn look_up() {}\n// let told\nasked_at = 1;\nfn extend_lease() {}\n",
        );
        let mut report = TidyReport::default();
        check(
            &SourceTree::of(&[("a.rs", code), ("b.py", code)]),
            &mut report,
        );
        let places: Vec<&str> = report.errors().iter().map(|f| f.place.as_str()).collect();
        assert_eq!(places, ["a.rs:1", "a.rs:2", "a.rs:3"]);
    }
}
