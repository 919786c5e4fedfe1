//! The text files of the repository, read once.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

/// Folders that hold no source.
const SKIPPED_FOLDERS: [&str; 5] = [
    "target",
    "node_modules",
    ".git",
    "__pycache__",
    ".pytest_cache",
];
/// The suffixes of the source files that are checked. The next constant lists files that have no suffix.
const ENDINGS: [&str; 7] = [".rs", ".js", ".toml", ".md", ".py", ".sh", ".yml"];
const WHOLE_NAMES: [&str; 2] = ["Makefile", "run"];

/// One file: its path from the root with `/`, and its text.
#[derive(Debug, Clone)]
pub(crate) struct SourceFile {
    pub(crate) path: String,
    pub(crate) text: String,
}

impl SourceFile {
    pub(crate) fn has_ending(&self, ending: &str) -> bool {
        self.path.ends_with(ending)
    }

    pub(crate) fn is_test(&self) -> bool {
        self.path.contains("/tests/") || self.has_ending("tests.rs")
    }

    /// The file's lines of product code: those that are neither in tests nor comments.
    pub(crate) fn product_lines(&self) -> impl Iterator<Item = &str> {
        let text = self
            .text
            .split("mod tests {")
            .next()
            .filter(|_| !self.is_test());
        text.into_iter()
            .flat_map(str::lines)
            .filter(|line| !line.trim_start().starts_with("//"))
    }

    pub(crate) fn name(&self) -> &str {
        self.path
            .rsplit_once('/')
            .map_or(self.path.as_str(), |(_, name)| name)
    }
}

/// All files, in the order of their paths.
#[derive(Debug, Default)]
pub(crate) struct SourceTree {
    files: Vec<SourceFile>,
}

impl SourceTree {
    /// Reads every source file under `root`.
    pub(crate) fn read(root: &Path) -> Result<SourceTree> {
        let mut files = Vec::new();
        collect(root, "", &mut files)?;
        files.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(SourceTree { files })
    }

    #[cfg(test)]
    pub(crate) fn of(files: &[(&str, &str)]) -> SourceTree {
        let files = files
            .iter()
            .map(|(path, text)| SourceFile {
                path: (*path).to_owned(),
                text: (*text).to_owned(),
            })
            .collect();
        SourceTree { files }
    }

    pub(crate) fn files(&self) -> &[SourceFile] {
        &self.files
    }

    /// The repository's source files whose path ends in `ending`.
    pub(crate) fn ending<'a>(&'a self, ending: &'a str) -> impl Iterator<Item = &'a SourceFile> {
        self.files
            .iter()
            .filter(move |file| file.has_ending(ending))
    }
}

fn collect(folder: &Path, prefix: &str, files: &mut Vec<SourceFile>) -> Result<()> {
    let entries =
        fs::read_dir(folder).with_context(|| format!("cannot list {}", folder.display()))?;
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = format!("{prefix}{name}");
        let kind = entry.file_type()?;
        if kind.is_dir() && !SKIPPED_FOLDERS.contains(&name.as_str()) {
            collect(&entry.path(), &format!("{path}/"), files)?;
        } else if kind.is_file() && is_source(&name) {
            let text = fs::read_to_string(entry.path())
                .with_context(|| format!("cannot read {path} as text"))?;
            files.push(SourceFile { path, text });
        }
    }
    Ok(())
}

fn is_source(name: &str) -> bool {
    WHOLE_NAMES.contains(&name) || ENDINGS.iter().any(|ending| name.ends_with(ending))
}
