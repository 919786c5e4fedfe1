//! Parses CloudFormation templates in JSON, or in YAML with short tags such as `!Ref`, and limits their size and depth.

use std::collections::BTreeMap;

use granit_parser::{Event, Parser, ScalarStyle, StrInput, Tag};
use serde_json::{Map, Value, json};

use crate::error::{Result, TemplateError, bail};
use crate::json_values::{depth, fields, items, text, weight};

/// Maximum size of a CloudFormation template, as at AWS.
pub const TEMPLATE_BYTES_MAX: usize = 1 << 20;
/// Maximum nesting depth of a template. Quorate's catalog, which stores it, can parse 128 levels.
pub(crate) const DEPTH_MAX: usize = 64;
/// The maximum size of a CloudFormation template in memory, after YAML aliases and transforms are expanded.
pub(crate) const WEIGHT_MAX: usize = 4 << 20;

/// Parses a JSON or YAML template, and expands short tags such as `!Ref`. Errors name their line.
pub fn parse(body: &str) -> Result<Value> {
    if body.len() > TEMPLATE_BYTES_MAX {
        bail!("The template is larger than {TEMPLATE_BYTES_MAX} bytes.");
    }
    let body = body.trim_start_matches('\u{feff}');
    let document = match serde_json::from_str(body) {
        Ok(document) => document,
        Err(error) if body.trim_start().starts_with('{') => {
            yaml(body).map_err(|_| TemplateError(format!("JSON not well-formed: {error}")))?
        }
        Err(_) => yaml(body)?,
    };
    check_bounds(&document)?;
    Ok(document)
}

pub(crate) fn check_bounds(value: &Value) -> Result<()> {
    if depth(value) > DEPTH_MAX {
        bail!("Values are nested deeper than {DEPTH_MAX} levels.");
    }
    if weight(value) > WEIGHT_MAX {
        bail!("Values expand to more than {WEIGHT_MAX} bytes.");
    }
    Ok(())
}

fn yaml(body: &str) -> Result<Value> {
    let mut reader = YamlReader {
        parser: Parser::new_from_str(body),
        anchors: BTreeMap::new(),
        copied: 0,
        line: 1,
    };
    reader
        .document()
        .map_err(|error| error.at(format_args!("YAML not well-formed at line {}", reader.line)))
}

struct YamlReader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Value>,
    /// The estimated memory of all YAML anchors and aliases copied so far.
    copied: usize,
    line: usize,
}

impl<'a> YamlReader<'a> {
    /// The YAML parser's next event that concerns a value.
    fn event(&mut self) -> Result<Option<Event<'a>>> {
        for next in &mut self.parser {
            self.line = match &next {
                Ok((_, span)) => span.start.line(),
                Err(error) => error.marker().line(),
            };
            match next.map_err(|error| TemplateError(error.info()))?.0 {
                Event::StreamStart { .. }
                | Event::DocumentStart { .. }
                | Event::DocumentEnd { .. }
                | Event::Comment { .. }
                | Event::Anchor { .. } => {}
                event => return Ok(Some(event)),
            }
        }
        Ok(None)
    }

    fn document(&mut self) -> Result<Value> {
        let document = self.node(0)?.unwrap_or_default();
        if self.node(0)?.is_some_and(|second| !second.is_null()) {
            bail!("A template has only one document.");
        }
        Ok(document)
    }

    /// Parses the next YAML value. None at the end of a list or mapping.
    fn node(&mut self, level: usize) -> Result<Option<Value>> {
        if level > DEPTH_MAX {
            bail!("Values are nested deeper than {DEPTH_MAX} levels.");
        }
        let (value, anchor, tag) = match self.event()? {
            Some(Event::Alias {
                anchor_id: anchor, ..
            }) => {
                let Some(value) = self.anchors.get(&anchor).cloned() else {
                    bail!("An alias contains itself.")
                };
                self.count_copy(&value)?;
                return Ok(Some(value));
            }
            Some(Event::Scalar {
                value: text,
                style: ScalarStyle::Plain { .. },
                anchor_id: anchor,
                tag: None,
                ..
            }) => (plain(&text), anchor, None),
            Some(Event::Scalar {
                value: text,
                anchor_id: anchor,
                tag,
                ..
            }) => (json!(text), anchor, tag),
            Some(Event::SequenceStart {
                anchor_id: anchor,
                tag,
                ..
            }) => (
                std::iter::from_fn(|| self.node(level + 1).transpose()).collect::<Result<_>>()?,
                anchor,
                tag,
            ),
            Some(Event::MappingStart {
                anchor_id: anchor,
                tag,
                ..
            }) => (self.mapping(level + 1)?, anchor, tag),
            _ => return Ok(None),
        };
        let value = tagged(value, tag.as_deref());
        if anchor != 0 {
            self.count_copy(&value)?;
            self.anchors.insert(anchor, value.clone());
        }
        Ok(Some(value))
    }

    fn mapping(&mut self, level: usize) -> Result<Value> {
        let mut all = Map::new();
        while let Some(key) = self.node(level)? {
            if key.is_array() || key.is_object() {
                bail!("A key must be a scalar.");
            }
            let value = self.node(level)?.unwrap_or_default();
            if key == "<<" {
                for (name, field) in items(&value).iter().flat_map(fields) {
                    all.entry(name).or_insert_with(|| field.clone());
                }
            } else {
                all.insert(text(&key), value);
            }
        }
        Ok(all.into())
    }

    fn count_copy(&mut self, value: &Value) -> Result<()> {
        self.copied += weight(value);
        if self.copied > WEIGHT_MAX {
            bail!("Aliases expand to more than {WEIGHT_MAX} bytes.");
        }
        check_bounds(value)
    }
}

/// Parses an unquoted YAML scalar. A number that would print differently stays text: version 15.10 is not 15.1.
fn plain(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" => json!(true),
        "false" | "False" | "FALSE" | "no" | "No" | "NO" => json!(false),
        _ => text
            .parse::<serde_json::Number>()
            .ok()
            .filter(|number| number.to_string() == text)
            .map_or_else(|| json!(text), Value::Number),
    }
}

fn tagged(value: Value, tag: Option<&Tag>) -> Value {
    match tag
        .filter(|tag| tag.handle() == "!")
        .map(|tag| tag.suffix())
    {
        None | Some("") => value,
        Some(name @ ("Ref" | "Condition")) => json!({ name: value }),
        Some("GetAtt") if value.is_string() => {
            json!({ "Fn::GetAtt": Vec::from_iter(text(&value).splitn(2, '.')) })
        }
        Some(name) => json!({ format!("Fn::{name}"): value }),
    }
}
