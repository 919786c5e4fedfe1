//! The rules of this repository, checked: layers, module docs, lengths, words.
//!
//! Each check reads a [`source_tree::SourceTree`] and adds to a [`report::TidyReport`]; none touches the disk.

mod crate_layers;
mod data_removals;
mod engine_branches;
mod forbidden_words;
mod length;
mod module_doc;
mod module_layers;
mod report;
mod run;
mod source_tree;

pub(crate) use report::TidyReport;
pub(crate) use run::run;
pub(crate) use source_tree::SourceTree;
