//! The CloudFormation transforms that need no external translator: SAM's `SimpleTable`, and `Fn::ForEach`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::error::{Result, bail};
use crate::evaluate::{ExpressionEvaluator, ExpressionInputs};
use crate::json_values::{children_mut, fields, items, merge, set, take, text, weight};
use crate::parse::WEIGHT_MAX;

/// Whether some resources need SAM's translator.
#[must_use]
pub fn has_untranslated(document: &Value) -> bool {
    fields(&document["Resources"])
        .filter_map(|(_, resource)| resource["Type"].as_str())
        .any(|kind| kind.starts_with("AWS::Serverless::") && !kind.ends_with("::SimpleTable"))
}

/// Turns each `AWS::Serverless::SimpleTable` into a table.
pub fn translate_simple_tables(document: &mut Value) {
    let globals = take(document, "Globals");
    let resources = document
        .get_mut("Resources")
        .into_iter()
        .flat_map(children_mut);
    for resource in resources.filter(|resource| resource["Type"] == "AWS::Serverless::SimpleTable")
    {
        let mut table = json!({});
        merge(&mut table, &globals["SimpleTable"]);
        merge(&mut table, &resource["Properties"]);
        let mut key = json!({ "Name": "id", "Type": "String" });
        merge(&mut key, &take(&mut table, "PrimaryKey"));
        table["AttributeDefinitions"] =
            json!([{ "AttributeName": key["Name"], "AttributeType": text(&key["Type"]).get(..1) }]);
        table["KeySchema"] = json!([{ "AttributeName": key["Name"], "KeyType": "HASH" }]);
        if table["ProvisionedThroughput"].is_null() {
            table["BillingMode"] = json!("PAY_PER_REQUEST");
        }
        if let Some(tags) = table.get_mut("Tags") {
            *tags = fields(tags)
                .map(|(key, value)| json!({ "Key": key, "Value": value }))
                .collect();
        }
        resource["Type"] = json!("AWS::DynamoDB::Table");
        resource["Properties"] = table;
    }
}

/// Evaluates an expression that reads no resource, such as the location of an included file.
pub fn evaluate_early(
    document: &Value,
    environment: &ExpressionInputs,
    expression: &Value,
) -> Result<Value> {
    ExpressionEvaluator::new(document, environment, &BTreeMap::new()).evaluate(expression)
}

/// Unrolls each `Fn::ForEach`.
pub fn unroll_loops(document: &Value, environment: &ExpressionInputs) -> Result<Value> {
    let mut unrolled = document.clone();
    unroll(
        &mut unrolled,
        &mut ExpressionEvaluator::new(document, environment, &BTreeMap::new()),
        &mut 0,
    )?;
    Ok(unrolled)
}

fn unroll(
    value: &mut Value,
    evaluator: &mut ExpressionEvaluator<'_>,
    spent: &mut usize,
) -> Result<()> {
    let loops = Vec::from_iter(
        fields(value)
            .map(|(name, _)| name.clone())
            .filter(|name| name.starts_with("Fn::ForEach::")),
    );
    for name in loops {
        let arguments = take(value, &name);
        let [Value::String(variable), collection, body] = items(&arguments) else {
            bail!("{name} takes a name, a list and a fragment.")
        };
        for item in items(&evaluator.evaluate(collection)?).iter().map(text) {
            *spent += weight(body) + item.len() * body.to_string().matches(variable).count();
            if *spent > WEIGHT_MAX {
                bail!("{name} expands to more than {WEIGHT_MAX} bytes.");
            }
            let mut fragment = bound(body, variable, &item);
            unroll(&mut fragment, evaluator, spent)?;
            for (key, field) in fields(&fragment) {
                if value.get(key).is_some() {
                    bail!("{name} repeats the key {key}.");
                }
                set(value, key, field.clone());
            }
        }
    }
    children_mut(value)
        .into_iter()
        .try_for_each(|child| unroll(child, evaluator, spent))
}

fn bound(body: &Value, variable: &str, item: &str) -> Value {
    let replace = |text: &str| {
        text.replace(
            &format!("&{{{variable}}}"),
            &item.replace(|c: char| !c.is_ascii_alphanumeric(), ""),
        )
        .replace(&format!("${{{variable}}}"), item)
    };
    match body {
        _ if body["Ref"] == variable => json!(item),
        Value::String(text) => json!(replace(text)),
        Value::Array(list) => list
            .iter()
            .map(|part| bound(part, variable, item))
            .collect(),
        Value::Object(all) => all
            .iter()
            .map(|(name, part)| (replace(name), bound(part, variable, item)))
            .collect(),
        scalar => scalar.clone(),
    }
}
