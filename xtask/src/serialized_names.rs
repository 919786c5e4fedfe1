//! The list of the names that serde writes: in catalog records, settings, reports and answers.
//!
//! A renamed field with a default still compiles, and stored records still open, without their value. So tidy compares the code
//! with a list to which `cargo xtask names` only adds. Types that a macro declares are not seen.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use serde_derive_internals::ast::{Container, Data, Field, Style};
use serde_derive_internals::attr::TagType;
use serde_derive_internals::{Ctxt, Derive};
use syn::{Attribute, DeriveInput, Item, Meta};

use crate::tidy::{SourceTree, TidyReport};

const LIST: &str = "xtask/serialized-names.toml";
const HEAD: &str = "\
# The names that serde writes, by crate and type. `cargo xtask names` adds new ones.
# Remove a name only if no release has it, a migration replaces it, or its type is encoded by position alone.
";

/// The serialized names by crate and type. Types of one crate that share a name share an entry.
type SerializedNames = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

/// Adds the code's new names to the list.
pub(crate) fn write(root: &Path) -> Result<()> {
    let path = root.join(LIST);
    fs::write(path, extended(&SourceTree::read(root)?)?)
        .with_context(|| format!("cannot write {LIST}"))
}

/// Reports each listed name that the code has lost, and whether the list lacks new ones.
pub(crate) fn check(tree: &SourceTree, report: &mut TidyReport) -> Result<()> {
    let listed = listed(tree)?;
    let declared = declared(tree)?;
    for lost in missing(&listed, &declared) {
        let message = format!(
            "`{lost}` is gone: keep its name with `#[serde(rename)]`, or move its entry if the type has moved"
        );
        report.error(LIST, message);
    }
    if let Some(new) = missing(&declared, &listed).first() {
        report.error(LIST, format!("it lacks `{new}`: run `cargo xtask names`"));
    }
    Ok(())
}

/// The entries of `wanted` that `present` lacks, as `crate::Type.name`.
fn missing(wanted: &SerializedNames, present: &SerializedNames) -> Vec<String> {
    let mut missing = Vec::new();
    for (krate, types) in wanted {
        for (type_name, names) in types {
            let found = present.get(krate).and_then(|types| types.get(type_name));
            let lacking = names
                .iter()
                .filter(|name| !found.is_some_and(|found| found.contains(*name)));
            missing.extend(lacking.map(|name| format!("{krate}::{type_name}.{name}")));
        }
    }
    missing
}

/// The text of the list, with the code's names added.
fn extended(tree: &SourceTree) -> Result<String> {
    let mut all = listed(tree)?;
    for (krate, types) in declared(tree)? {
        let known = all.entry(krate).or_default();
        for (type_name, names) in types {
            known.entry(type_name).or_default().extend(names);
        }
    }
    Ok(format!("{HEAD}\n{}", toml::to_string(&all)?))
}

fn listed(tree: &SourceTree) -> Result<SerializedNames> {
    let text = tree.ending(LIST).next().map_or("", |file| &file.text);
    toml::from_str(text).with_context(|| format!("cannot parse {LIST}"))
}

fn declared(tree: &SourceTree) -> Result<SerializedNames> {
    let mut all = SerializedNames::new();
    for file in tree.ending(".rs").filter(|file| !file.is_test()) {
        let Some(krate) = crate_of(&file.path).filter(|_| mentions_serde(&file.text)) else {
            continue;
        };
        let context = || format!("cannot parse {}", file.path);
        for item in syn::parse_file(&file.text).with_context(context)?.items {
            let input = match item {
                Item::Struct(item) => DeriveInput::from(item),
                Item::Enum(item) => DeriveInput::from(item),
                _ => continue,
            };
            if !input.attrs.iter().any(derives_serde) {
                continue;
            }
            let names = names_of(&input).with_context(context)?;
            if !names.is_empty() {
                let types = all.entry(krate.to_owned()).or_default();
                let known = types.entry(input.ident.to_string()).or_default();
                known.extend(names);
            }
        }
    }
    Ok(all)
}

/// The name of the crate that has this source file, if the crate is part of the product.
fn crate_of(path: &str) -> Option<&str> {
    let (folder, _) = path.strip_prefix("crates/")?.split_once("/src/")?;
    folder.rsplit('/').next()
}

fn mentions_serde(text: &str) -> bool {
    text.contains("Serialize") || text.contains("Deserialize")
}

fn derives_serde(attribute: &Attribute) -> bool {
    matches!(&attribute.meta, Meta::List(list)
        if list.path.is_ident("derive") && mentions_serde(&list.tokens.to_string()))
}

/// The names of a type's fields, variants and tags, after serde's renaming. A variant's field is `variant.field`.
fn names_of(input: &DeriveInput) -> Result<Vec<String>> {
    let errors = Ctxt::new();
    // The last argument only names a module in generated code.
    let container = Container::from_ast(&errors, input, Derive::Serialize, &input.ident);
    errors.check()?;
    let container = container.context("serde does not support this type")?;
    let mut names = match container.attrs.tag() {
        TagType::Internal { tag } => vec![tag.clone()],
        TagType::Adjacent { tag, content } => vec![tag.clone(), content.clone()],
        TagType::External | TagType::None => Vec::new(),
    };
    match &container.data {
        Data::Struct(style, fields) => names.extend(field_names(*style, fields)),
        Data::Enum(variants) => {
            for variant in variants {
                let name = &variant.attrs.name().serialize_name().value;
                let fields = field_names(variant.style, &variant.fields);
                names.extend(fields.map(|field| format!("{name}.{field}")));
                names.push(name.clone());
            }
        }
    }
    Ok(names)
}

fn field_names<'a>(style: Style, fields: &'a [Field<'_>]) -> impl Iterator<Item = String> + 'a {
    fields
        .iter()
        .filter(move |_| matches!(style, Style::Struct))
        .map(|field| &field.attrs)
        .filter(|field| !field.flatten())
        .filter(|field| !(field.skip_serializing() && field.skip_deserializing()))
        .map(|field| field.name().serialize_name().value.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "crates/services/rds/src/a.rs";
    const RELEASED: &str = r#"
        #[derive(Serialize, Deserialize)]
        struct Settings { #[serde(default)] version: String, #[serde(skip)] cached: u8 }
        #[derive(serde::Deserialize)]
        #[serde(tag = "kind", rename_all = "kebab-case")]
        enum Plan { InPlace { since: u64 } }
        struct Private { count: u8 }"#;

    fn tree_after(from: &str, to: &str) -> SourceTree {
        let list = extended(&SourceTree::of(&[(SOURCE, RELEASED)])).unwrap();
        SourceTree::of(&[(SOURCE, &RELEASED.replace(from, to)), (LIST, &list)])
    }

    fn findings(tree: &SourceTree) -> String {
        let mut report = TidyReport::default();
        check(tree, &mut report).unwrap();
        report.to_string()
    }

    #[test]
    fn a_changed_name_is_reported() {
        for (from, to, finding) in [
            ("version", "release", "`rds::Settings.version` is gone"),
            ("InPlace", "Inline", "`rds::Plan.in-place` is gone"),
            ("kebab-case", "snake_case", "`rds::Plan.in-place` is gone"),
            ("since", "from", "`rds::Plan.in-place.since` is gone"),
            ("kind", "type", "`rds::Plan.kind` is gone"),
            ("since", "since: u8, to", "lacks `rds::Plan.in-place.to`"),
        ] {
            let found = findings(&tree_after(from, to));
            assert!(found.contains(finding), "{from} to {to}: {found}");
        }
    }

    #[test]
    fn a_name_that_serde_does_not_write_may_change() {
        for (from, to) in [
            ("version", r#"#[serde(rename = "version")] release"#),
            ("cached", "memo"),
            ("count", "total"),
        ] {
            assert_eq!(findings(&tree_after(from, to)), "");
        }
    }

    #[test]
    fn rewriting_the_list_keeps_a_lost_name() {
        let list = extended(&tree_after("version", "release")).unwrap();
        assert!(
            list.contains(r#"Settings = ["release", "version"]"#),
            "{list}"
        );
    }
}
