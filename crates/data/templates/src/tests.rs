//! Tests of templates, from parsing to the planned API calls.

use std::collections::BTreeMap;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::types::{ResourceApiIdentifiers, ResourceLifecycleDefinition};
use crate::*;

const HEAD: &str = "
Parameters:
  Names: {Type: CommaDelimitedList, Default: 'a, b'}
  Size: {Type: Number, Default: 3, MaxValue: 5}
Mappings: {Sizes: {3: {Word: small}}}
Conditions:
  Large: !Not [!Condition Small]
  Small: !Equals [!Ref Size, 3]
Resources:
  Never: {Type: Some, Condition: Large}
  R:
    Type: Some
    Properties:
      V: ";

fn value_of(expression: &str) -> Result<Value> {
    let document = parse(&format!("{HEAD}{expression}"))?;
    let environment = ExpressionInputs {
        parameters: bind_parameters(&document, BTreeMap::new())?,
        ..ExpressionInputs::default()
    };
    let document = transforms::unroll_loops(&document, &environment)?;
    Ok(
        ValidatedTemplate::new(&document, environment)?.properties("R", &BTreeMap::new())?["V"]
            .take(),
    )
}

#[test]
fn expressions_have_their_values() {
    for (expression, expected) in [
        (
            "[15.10, 010, 2012-10-17, N, 7]",
            json!(["15.10", "010", "2012-10-17", "N", 7]),
        ),
        (
            "!Sub ['${Size}-${X}-${!Y}', {X: !Select [1, !Ref Names]}]",
            json!("3-b-${Y}"),
        ),
        (
            "[!If [Large, !Ref Never, !Ref 'AWS::NoValue'], x]",
            json!(["x"]),
        ),
        ("[ # a comment\n        x,\n      ]", json!(["x"])),
        ("!FindInMap [Sizes, !Ref Size, Word]", json!("small")),
        (
            "!Join ['+', !Cidr [10.0.0.0/16, 2, 8]]",
            json!("10.0.0.0/24+10.0.1.0/24"),
        ),
        (
            "[&a {x: 1}, {<<: *a, y: 2}]",
            json!([{ "x": 1 }, { "x": 1, "y": 2 }]),
        ),
        (
            "{'Fn::ForEach::L': [I, !Ref Names, {'K${I}': !Ref I}]}",
            json!({ "Ka": "a", "Kb": "b" }),
        ),
    ] {
        assert_eq!(value_of(expression), Ok(expected));
    }
}

#[test]
fn errors_name_their_place_and_bombs_are_refused() {
    let aliases = (0..40).fold(String::from("&a0 x"), |all, n| {
        format!("{all}, &a{} [*a{n}, *a{n}]", n + 1)
    });
    let substitutions = (0..12).fold(String::from("x"), |inner, _| {
        format!("!Sub ['{}', {{A: {inner}}}]", "${A}".repeat(20))
    });
    for (expression, expected) in [
        ("a: b: c", "at line 14"),
        (
            "!Ref Typo",
            "Resources/R: Unresolved resource dependencies [Typo]",
        ),
        ("!Ref Never", "its condition is false"),
        ("!GetAtt R.Arn", "Circular"),
        ("!Select [2, !Ref Names]", "Resources/R: Fn::Select"),
        ("1\n    DeletionPolicy: Keep", "Resources/R: DeletionPolicy"),
        ("1\n    DeletePolicy: Retain", "'DeletePolicy'"),
        (&("[".repeat(200) + &"]".repeat(200)), "nested deeper"),
        (&format!("[{aliases}]"), "Aliases expand"),
        (&substitutions, "Functions expand"),
    ] {
        let error = value_of(expression).unwrap_err().0;
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn parameters_meet_their_constraints() {
    for (name, value, expected) in [
        ("Size", "6", "MaxValue"),
        ("Size", "x", "Type"),
        ("Other", "1", "do not exist"),
    ] {
        let error = bind_parameters(&parse(HEAD).unwrap(), [(name.into(), value.into())].into())
            .unwrap_err();
        assert!(error.0.contains(expected), "{error}");
    }
}

#[test]
fn files_from_windows_are_the_same() {
    assert_eq!(
        parse(&format!("\u{feff}{}", HEAD.replace('\n', "\r\n"))).unwrap(),
        parse(HEAD).unwrap()
    );
}

/// Plans all API calls that take a resource from its applied settings to the wanted ones. Returns the calls, and the resulting
/// settings.
fn walk(
    own: &ResourceLifecycleDefinition,
    mut applied: Value,
    wanted: &Value,
    is_final: bool,
) -> Result<(Vec<String>, Value)> {
    let mut requests = Vec::new();
    for _ in 0..200 {
        let Some(step) = own.next_step(
            &ResourceApiIdentifiers::default(),
            &applied,
            wanted,
            is_final,
        )?
        else {
            return Ok((requests, applied));
        };
        requests.extend(step.request.map(|request| {
            format!(
                "{} {}",
                request.operation,
                types::coerce(&request.api, "", &request.input)
            )
        }));
        applied = step.applied;
    }
    panic!("the steps from {applied} to {wanted} do not end");
}

#[test]
fn an_index_a_stream_and_backups_go_only_when_an_update_is_final() {
    let own = ResourceLifecycleDefinition::named("AWS::DynamoDB::Table").unwrap();
    let applied = json!({ "GlobalSecondaryIndexes": [{ "IndexName": "a" }], "StreamSpecification": {}, "PointInTimeRecoverySpecification": {} });
    let counts = [false, true].map(|is_final| {
        walk(own, applied.clone(), &json!({}), is_final)
            .unwrap()
            .0
            .len()
    });
    assert_eq!(counts, [0, 3]);
}

fn rubbish(rng: &mut impl RngExt, depth: u32) -> Value {
    let names = [
        "IndexName",
        "Key",
        "Region",
        "Enabled",
        "PolicyName",
        "KeySchema",
        "ProvisionedThroughput",
    ];
    match rng.random_range(0..if depth == 0 { 3 } else { 6 }) {
        0 => json!(rng.random_range(0..3)),
        1 => json!(rng.random_bool(0.5)),
        2 => json!("here"),
        3 => (0..rng.random_range(0..3))
            .map(|_| rubbish(rng, depth - 1))
            .collect(),
        _ => (0..rng.random_range(0..3))
            .map(|_| (*names.choose(rng).unwrap(), rubbish(rng, depth - 1)))
            .collect(),
    }
}

#[test]
fn the_steps_of_every_type_end_whatever_its_properties() {
    let mut rng = rand::rngs::StdRng::seed_from_u64(1);
    for (own, names) in ResourceLifecycleDefinition::all_properties() {
        let names = Vec::from_iter(names);
        let mut updates = 0;
        for _ in 0..300 {
            let [Ok(old), Ok(new)] = [(); 2].map(|()| {
                let mut properties: Value = (0..rng.random_range(0..4))
                    .map(|_| {
                        (
                            names.choose(&mut rng).unwrap().as_str(),
                            rubbish(&mut rng, 3),
                        )
                    })
                    .collect();
                if names.iter().any(|name| *name == "Replicas") {
                    properties["Replicas"] = json!([{ "Region": "here" }, rubbish(&mut rng, 2)]);
                }
                own.settings(&properties, "name", "here", &BTreeMap::new())
            }) else {
                continue;
            };
            let created = own
                .creation(&ResourceApiIdentifiers::default(), &old)
                .applied;
            updates += usize::from(
                walk(own, created, &old, true)
                    .and_then(|(_, applied)| walk(own, applied, &new, true))
                    .is_ok(),
            );
        }
        assert!(updates > 0, "{names:?}");
    }
}
