//! Random conditions mean what a simple recursive model says that they mean; random texts never panic.

use proptest::prelude::*;

use super::*;

/// A condition as a tree, with everything in parentheses when it is written.
#[derive(Debug, Clone)]
enum ConditionModel {
    Compare(&'static str, String, String),
    Between(String, String, String),
    In(String, Vec<String>),
    Exists(String),
    Missing(String),
    BeginsWith(String, String),
    Contains(String, String),
    Not(Box<ConditionModel>),
    And(Box<ConditionModel>, Box<ConditionModel>),
    Or(Box<ConditionModel>, Box<ConditionModel>),
}

impl ConditionModel {
    fn text(&self) -> String {
        match self {
            ConditionModel::Compare(operator, a, b) => format!("{a} {operator} {b}"),
            ConditionModel::Between(a, low, high) => format!("{a} BETWEEN {low} AND {high}"),
            ConditionModel::In(a, list) => format!("{a} IN ({})", list.join(", ")),
            ConditionModel::Exists(a) => format!("attribute_exists({a})"),
            ConditionModel::Missing(a) => format!("attribute_not_exists({a})"),
            ConditionModel::BeginsWith(a, b) => format!("begins_with({a}, {b})"),
            ConditionModel::Contains(a, b) => format!("contains({a}, {b})"),
            ConditionModel::Not(a) => format!("NOT {}", a.wrapped()),
            ConditionModel::And(a, b) => format!("{} AND {}", a.wrapped(), b.wrapped()),
            ConditionModel::Or(a, b) => format!("{} OR {}", a.wrapped(), b.wrapped()),
        }
    }

    fn wrapped(&self) -> String {
        match self {
            ConditionModel::Not(_) | ConditionModel::And(..) | ConditionModel::Or(..) => {
                format!("({})", self.text())
            }
            leaf => leaf.text(),
        }
    }

    fn holds(&self, values: &Item) -> bool {
        let get = |name: &String| values.get(name);
        let ordered = |a: &AttributeValue, b: &AttributeValue| match (a, b) {
            (AttributeValue::N(a), AttributeValue::N(b)) => Some(a.cmp(b)),
            (AttributeValue::S(a), AttributeValue::S(b)) => Some(a.as_bytes().cmp(b.as_bytes())),
            _ => None,
        };
        let compare = |operator: &str, a: &String, b: &String| match (get(a), get(b)) {
            (Some(a), Some(b)) => match operator {
                "=" => a == b,
                "<>" => a != b,
                "<" => ordered(a, b).is_some_and(|o| o.is_lt()),
                "<=" => ordered(a, b).is_some_and(|o| o.is_le()),
                ">" => ordered(a, b).is_some_and(|o| o.is_gt()),
                _ => ordered(a, b).is_some_and(|o| o.is_ge()),
            },
            _ => operator == "<>",
        };
        match self {
            ConditionModel::Compare(operator, a, b) => compare(operator, a, b),
            ConditionModel::Between(a, low, high) => {
                compare(">=", a, low) && compare("<=", a, high)
            }
            ConditionModel::In(a, list) => list.iter().any(|b| compare("=", a, b)),
            ConditionModel::Exists(a) => get(a).is_some(),
            ConditionModel::Missing(a) => get(a).is_none(),
            ConditionModel::BeginsWith(a, b) => match (get(a), get(b)) {
                (Some(AttributeValue::S(a)), Some(AttributeValue::S(b))) => {
                    a.starts_with(b.as_str())
                }
                _ => false,
            },
            ConditionModel::Contains(a, b) => match (get(a), get(b)) {
                (Some(AttributeValue::S(a)), Some(AttributeValue::S(b))) => a.contains(b.as_str()),
                (Some(AttributeValue::SS(a)), Some(AttributeValue::S(b))) => a.contains(b),
                (Some(AttributeValue::L(a)), Some(b)) => a.contains(b),
                _ => false,
            },
            ConditionModel::Not(a) => !a.holds(values),
            ConditionModel::And(a, b) => a.holds(values) && b.holds(values),
            ConditionModel::Or(a, b) => a.holds(values) || b.holds(values),
        }
    }
}

fn value() -> impl Strategy<Value = AttributeValue> {
    prop_oneof![
        (-3_i128..4).prop_map(|digits| AttributeValue::N(Number::from_parts(digits, 0).unwrap())),
        "[ab]{0,3}".prop_map(AttributeValue::S),
        any::<bool>().prop_map(AttributeValue::Bool),
        Just(null()),
        proptest::collection::btree_set("[ab]{1,2}", 1..3).prop_map(AttributeValue::SS),
        proptest::collection::vec("[ab]{0,2}".prop_map(AttributeValue::S), 0..3)
            .prop_map(AttributeValue::L),
    ]
}

fn path() -> impl Strategy<Value = String> {
    "[pqrtuv]"
}

fn model() -> impl Strategy<Value = ConditionModel> {
    let operator = proptest::sample::select(vec!["=", "<>", "<", "<=", ">", ">="]);
    let leaf = prop_oneof![
        (operator, path(), path()).prop_map(|(o, a, b)| ConditionModel::Compare(o, a, b)),
        (path(), path(), path()).prop_map(|(a, b, c)| ConditionModel::Between(a, b, c)),
        (path(), proptest::collection::vec(path(), 1..4))
            .prop_map(|(a, b)| ConditionModel::In(a, b)),
        path().prop_map(ConditionModel::Exists),
        path().prop_map(ConditionModel::Missing),
        (path(), path()).prop_map(|(a, b)| ConditionModel::BeginsWith(a, b)),
        (path(), path()).prop_map(|(a, b)| ConditionModel::Contains(a, b)),
    ];
    leaf.prop_recursive(6, 40, 2, |inner| {
        prop_oneof![
            inner.clone().prop_map(|a| ConditionModel::Not(Box::new(a))),
            (inner.clone(), inner.clone())
                .prop_map(|(a, b)| ConditionModel::And(Box::new(a), Box::new(b))),
            (inner.clone(), inner).prop_map(|(a, b)| ConditionModel::Or(Box::new(a), Box::new(b))),
        ]
    })
}

/// Generates an item and a map of constants. Some of the names that conditions use are in neither.
fn world() -> impl Strategy<Value = (Item, Item)> {
    let attributes = proptest::collection::btree_map("[pqr]", value(), 0..4);
    let constants = proptest::collection::btree_map("[tu]", value(), 2..3);
    (attributes, constants)
}

proptest! {
    // Many cases are needed: validation rejects three in four random conditions for their constants.
    #![proptest_config(ProptestConfig::with_cases(4000))]

    #[test]
    fn conditions_mean_what_the_model_says(model in model(), (attributes, constants) in world()) {
        let mut text = model.text();
        let mut placeholders = BTreeMap::new();
        for (name, value) in &constants {
            text = text
                .split_inclusive(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .map(|part| {
                    let word = part.trim_end_matches(|c: char| !c.is_ascii_alphanumeric() && c != '_');
                    if word == name { format!(":{part}") } else { part.to_owned() }
                })
                .collect();
            placeholders.insert(format!(":{name}"), value.clone());
        }
        let mut placeholders = Placeholders::new(None, Some(placeholders)).unwrap();
        // Skip conditions that are rejected for an invalid constant. The tests of error messages cover those.
        if let Ok(condition) = Condition::parse(ConditionParameterKind::Filter, &text, &mut placeholders) {
            let mut all = attributes.clone();
            all.extend(constants.clone());
            prop_assert_eq!(condition.eval(Some(&attributes)), model.holds(&all), "{}", text);
            let bytes = postcard::to_vec(&condition).unwrap();
            prop_assert_eq!(postcard::from_bytes::<Condition>(&bytes).unwrap(), condition);
        }
    }
}
