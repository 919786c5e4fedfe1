//! Represents the responses of both XML and JSON APIs as JSON trees, and looks up dotted paths in them, as filters need. Pure.

use quick_xml::Reader;
use quick_xml::events::Event;
use serde_json::{Map, Value};

/// Converts XML to a JSON tree. An element becomes its text, or an object with an array for each name of its children.
///
/// # Errors
/// If the text is no XML.
pub fn from_xml(xml: &str) -> Result<Value, quick_xml::Error> {
    let mut reader = Reader::from_str(xml);
    let mut parents = Vec::new();
    let mut children = Map::new();
    let mut content = String::new();
    loop {
        match reader.read_event()? {
            Event::Start(_) => {
                parents.push(std::mem::take(&mut children));
                content.clear();
            }
            Event::Text(part) => content += &part,
            Event::GeneralRef(name) => {
                let entity = format!("&{};", &*name);
                content += &quick_xml::escape::unescape(&entity)?;
            }
            Event::End(end) => {
                let own = std::mem::replace(&mut children, parents.pop().unwrap_or_default());
                let element = if own.is_empty() {
                    Value::String(std::mem::take(&mut content))
                } else {
                    Value::Object(own)
                };
                let name = end.name().as_ref().to_owned();
                if let Value::Array(all) = children.entry(name).or_insert(Value::Array(Vec::new()))
                {
                    all.push(element);
                }
            }
            Event::Eof => return Ok(Value::Object(children)),
            _ => {}
        }
    }
}

/// Collects all values at a path such as `Endpoint.Port`. It descends into lists, and through the elements that wrap their items.
pub fn at<'a>(tree: &'a Value, path: &str) -> Vec<&'a Value> {
    let step = |nodes: Vec<&'a Value>, name| {
        let below = nodes.into_iter().flat_map(|node| children(node, name));
        below.collect()
    };
    path.split('.').fold(vec![tree], step)
}

fn children<'a>(node: &'a Value, name: &str) -> Vec<&'a Value> {
    match node {
        Value::Array(items) => items.iter().flat_map(|i| children(i, name)).collect(),
        Value::Object(fields) => match fields.iter().find(|(k, _)| k.eq_ignore_ascii_case(name)) {
            Some((_, Value::Array(items))) => items.iter().collect(),
            Some((_, child)) => vec![child],
            None if fields.len() == 1 => fields.values().flat_map(|v| children(v, name)).collect(),
            None => Vec::new(),
        },
        _ => Vec::new(),
    }
}

/// The texts at a path, and those of a list there.
pub fn texts(tree: &Value, path: &str) -> Vec<String> {
    at(tree, path).into_iter().flat_map(leaves).collect()
}

fn leaves(node: &Value) -> Vec<String> {
    match node {
        Value::String(text) => vec![text.clone()],
        Value::Bool(_) | Value::Number(_) => vec![node.to_string()],
        Value::Array(items) => items.iter().flat_map(leaves).collect(),
        Value::Object(fields) if fields.len() == 1 => fields.values().flat_map(leaves).collect(),
        Value::Object(_) | Value::Null => Vec::new(),
    }
}

/// The first text at a path; empty when there is none.
pub fn text(tree: &Value, path: &str) -> String {
    texts(tree, path).into_iter().next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_pass_through_lists_as_in_the_json_that_users_see() {
        let xml = "<C><Id>a &amp; b</Id><None/><Zones><Zone>x</Zone><Zone>y</Zone></Zones>\
                   <Members><Member><Id>1</Id><W>true</W></Member><Member><Id>2</Id></Member></Members></C>";
        let tree = from_xml(xml).unwrap();
        assert_eq!(text(&tree, "C.Id"), "a & b");
        assert_eq!(texts(&tree, "C.Zones"), ["x", "y"]);
        assert_eq!(texts(&tree, "C.Members.Id"), ["1", "2"]);
        assert!(texts(&tree, "C.Members.Other").is_empty());
        let json = serde_json::json!({"Replicas": [{"RegionName": "r", "Ready": true}], "N": 3});
        assert_eq!(texts(&json, "Replicas.Ready"), ["true"]);
        assert_eq!(texts(&json, "N"), ["3"]);
    }
}
