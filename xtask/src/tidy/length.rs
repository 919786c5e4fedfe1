//! Length limits for code files, for `lib.rs` and `mod.rs`, and for the README.

use super::report::TidyReport;
use super::source_tree::{SourceFile, SourceTree};

/// The most lines of a code file, tests included.
const FILE_LINES_MAX: usize = 800;
/// The number of lines from which a file gets a warning.
const FILE_LINES_WARN: usize = 500;
/// The most lines of code in a `lib.rs` or `mod.rs`, not counting comments, blank lines, module declarations and imports.
const FRONT_PAGE_LINES_MAX: usize = 60;
const README_LINES_MAX: usize = 120;

/// Checks every file against the limit of its kind.
pub(crate) fn check(tree: &SourceTree, report: &mut TidyReport) {
    for file in tree.files() {
        if file.has_ending(".rs") || file.has_ending(".py") {
            check_code(file, report);
        }
        if is_front_page(file) {
            let lines = file.text.lines().filter(|line| is_logic(line)).count();
            over(file, lines, FRONT_PAGE_LINES_MAX, "lines of logic", report);
        }
        if file.path == "README.md" {
            let lines = file.text.lines().count();
            over(file, lines, README_LINES_MAX, "lines", report);
        }
    }
}

fn check_code(file: &SourceFile, report: &mut TidyReport) {
    let lines = file.text.lines().count();
    over(file, lines, FILE_LINES_MAX, "lines", report);
    if (FILE_LINES_WARN + 1..=FILE_LINES_MAX).contains(&lines) {
        report.warn(&file.path, format!("{lines} lines: look for a split"));
    }
}

fn over(file: &SourceFile, found: usize, most: usize, unit: &str, report: &mut TidyReport) {
    if found > most {
        report.error(
            &file.path,
            format!("{found} {unit}, at most {most} are allowed"),
        );
    }
}

/// Whether a file is a `lib.rs` or `mod.rs` under `src/`, and so has a lower line limit. Shared modules of integration tests do not
/// count.
fn is_front_page(file: &SourceFile) -> bool {
    matches!(file.name(), "lib.rs" | "mod.rs") && file.path.contains("src/")
}

fn is_logic(line: &str) -> bool {
    let line = line.trim();
    let starts = ["//", "use ", "pub use ", "pub(crate) use ", "#[", "#!["];
    let declares = (line.contains("mod ") || line.contains("use ")) && line.ends_with(';');
    !line.is_empty() && !declares && !starts.iter().any(|start| line.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn errors(files: &[(&str, &str)]) -> Vec<String> {
        let mut report = TidyReport::default();
        check(&SourceTree::of(files), &mut report);
        report
            .errors()
            .iter()
            .map(|found| format!("{}: {}", found.place, found.message))
            .collect()
    }

    #[test]
    fn a_file_may_have_800_lines_and_shows_from_501() {
        let mut report = TidyReport::default();
        let longest = "x\n".repeat(801);
        let long = "x\n".repeat(501);
        let tree = SourceTree::of(&[
            ("a.rs", &longest),
            ("b.rs", &long),
            ("c.rs", &"x\n".repeat(500)),
            ("d.toml", &longest),
        ]);
        check(&tree, &mut report);
        assert_eq!(report.errors().len(), 1);
        assert_eq!(report.errors()[0].place, "a.rs");
        assert_eq!(report.warnings().len(), 1);
        assert_eq!(report.warnings()[0].place, "b.rs");
    }

    #[test]
    fn a_front_page_holds_declarations_and_little_else() {
        let declarations = "//! Doc.\n\nmod a;\npub(crate) mod b;\npub use a::A;\n".repeat(40);
        assert!(errors(&[("crates/x/src/lib.rs", &declarations)]).is_empty());
        let logic = "fn a() {}\n".repeat(61);
        assert_eq!(
            errors(&[
                ("crates/x/src/lib.rs", &logic),
                ("crates/x/tests/support/mod.rs", &logic)
            ]),
            ["crates/x/src/lib.rs: 61 lines of logic, at most 60 are allowed"]
        );
    }

    #[test]
    fn only_the_readme_has_a_limit() {
        let page = "x\n".repeat(121);
        let found = errors(&[("README.md", &page), ("docs/design/a.md", &page)]);
        assert_eq!(found, ["README.md: 121 lines, at most 120 are allowed"]);
    }
}
