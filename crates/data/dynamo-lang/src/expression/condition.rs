//! Parsed conditions, and their evaluation against an item.
//!
//! Owns evaluation. A condition is a postfix program over a stack of Booleans, so no depth of nesting costs stack, neither here
//! nor when it is serialized. Must not know of text or placeholders.

use std::borrow::Cow;
use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use super::compare::{begins_with, contains, order, size};
use super::condition_validation;
use super::kind::ExpressionKind;
use super::paths::find;
use super::placeholders::Placeholders;
use super::syntax_tree::ExpressionComparator;
use crate::{AttributeValue, DocumentPath, Item, ValidationError};

/// The parameter that a condition comes from; messages name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConditionParameterKind {
    /// `ConditionExpression`.
    Condition,
    /// `FilterExpression`.
    Filter,
}

impl From<ConditionParameterKind> for ExpressionKind {
    fn from(kind: ConditionParameterKind) -> ExpressionKind {
        match kind {
            ConditionParameterKind::Condition => ExpressionKind::Condition,
            ConditionParameterKind::Filter => ExpressionKind::Filter,
        }
    }
}

/// An operand of a comparison.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Operand {
    /// The item's value at this path.
    Path(DocumentPath),
    /// A constant, by its index in the condition's values.
    Value(usize),
    /// The size of the item's value at this path.
    Size(DocumentPath),
}

/// A predicate in a DynamoDB condition expression, such as a comparison or a function call.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum ConditionPredicate {
    /// `a = b`.
    Compare(ExpressionComparator, Operand, Operand),
    /// `a BETWEEN b AND c`.
    Between(Operand, Operand, Operand),
    /// `a IN (b, …)`.
    In(Operand, Vec<Operand>),
    /// `attribute_exists(a)`.
    Exists(DocumentPath),
    /// `attribute_not_exists(a)`.
    Missing(DocumentPath),
    /// `attribute_type(a, b)`; the type's name on the wire.
    HasType(DocumentPath, String),
    /// `begins_with(a, b)`.
    BeginsWith(Operand, Operand),
    /// `contains(a, b)`.
    Contains(Operand, Operand),
}

/// One instruction of a condition's postfix program.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum ConditionInstruction {
    /// Evaluates the predicate, and pushes its result onto the condition's stack of Booleans.
    Test(ConditionPredicate),
    /// `NOT`: negates the Boolean on top of the condition's stack.
    Not,
    /// `AND`: replaces the top two Booleans of the condition's stack with their conjunction.
    And,
    /// `OR`: replaces the top two Booleans of the condition's stack with their disjunction.
    Or,
}

/// A parsed condition, ready to evaluate against any item.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Condition {
    pub(crate) steps: Vec<ConditionInstruction>,
    pub(crate) values: Vec<AttributeValue>,
}

impl Condition {
    /// Parses and validates a condition expression.
    ///
    /// # Errors
    /// When AWS refuses it; the message has the parameter's name.
    pub fn parse(
        kind: ConditionParameterKind,
        text: &str,
        placeholders: &mut Placeholders,
    ) -> Result<Condition, ValidationError> {
        condition_validation::parse(kind.into(), text, placeholders)
    }

    /// Evaluates the condition against `item`. `None` is a missing item, which has no attributes.
    #[must_use]
    pub fn eval(&self, item: Option<&Item>) -> bool {
        let nothing = Item::new();
        let item = item.unwrap_or(&nothing);
        let mut answers = Vec::new();
        for step in &self.steps {
            let answer = match step {
                ConditionInstruction::Test(test) => self.ask(test, item),
                ConditionInstruction::Not => !pop(&mut answers),
                ConditionInstruction::And => pop(&mut answers) & pop(&mut answers),
                ConditionInstruction::Or => pop(&mut answers) | pop(&mut answers),
            };
            answers.push(answer);
        }
        // An empty condition is true.
        answers.pop().unwrap_or(true)
    }

    /// Whether the condition is empty, and so holds for every item.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// This condition AND the attribute exists.
    #[must_use]
    pub fn and_exists(self, attribute: &str) -> Condition {
        self.joined(
            ConditionPredicate::Exists(DocumentPath::top(attribute)),
            ConditionInstruction::And,
        )
    }

    /// This condition AND the attribute does not exist.
    #[must_use]
    pub fn and_missing(self, attribute: &str) -> Condition {
        self.joined(
            ConditionPredicate::Missing(DocumentPath::top(attribute)),
            ConditionInstruction::And,
        )
    }

    /// This condition OR the attribute does not exist.
    #[must_use]
    pub fn or_missing(self, attribute: &str) -> Condition {
        if self.is_empty() {
            return self;
        }
        self.joined(
            ConditionPredicate::Missing(DocumentPath::top(attribute)),
            ConditionInstruction::Or,
        )
    }

    fn joined(mut self, test: ConditionPredicate, step: ConditionInstruction) -> Condition {
        let alone = self.steps.is_empty();
        self.steps.push(ConditionInstruction::Test(test));
        if !alone {
            self.steps.push(step);
        }
        self
    }

    /// Every path that the condition reads, including duplicates.
    pub fn attributes(&self) -> impl Iterator<Item = &DocumentPath> {
        let mut paths = Vec::new();
        for step in &self.steps {
            if let ConditionInstruction::Test(test) = step {
                test.collect_paths(&mut paths);
            }
        }
        paths.into_iter()
    }

    /// Refuses a query's filter that refers to an attribute of the key. `parameter` is "Filter Expression" or "QueryFilter".
    ///
    /// # Errors
    /// "… can only contain non-primary key attributes: Primary key attribute: …".
    pub fn check_filter_keys(
        &self,
        parameter: &str,
        key_names: &[&str],
    ) -> Result<(), ValidationError> {
        let found = |name: &&&str| self.attributes().any(|path| path.attribute == **name);
        match key_names.iter().find(found) {
            Some(name) => Err(ValidationError::new(format!(
                "{parameter} can only contain non-primary key attributes: Primary key attribute: {name}"
            ))),
            None => Ok(()),
        }
    }

    fn ask(&self, test: &ConditionPredicate, item: &Item) -> bool {
        let value = |operand| self.value(operand, item);
        match test {
            ConditionPredicate::Compare(comparator, a, b) => {
                compare(*comparator, value(a), value(b))
            }
            ConditionPredicate::Between(a, low, high) => {
                let Some(a) = value(a) else { return false };
                let in_order = |x: &AttributeValue, y: &AttributeValue| {
                    order(x, y).is_some_and(Ordering::is_le)
                };
                value(low).is_some_and(|low| in_order(&low, &a))
                    && value(high).is_some_and(|high| in_order(&a, &high))
            }
            ConditionPredicate::In(a, operands) => {
                value(a).is_some_and(|a| operands.iter().any(|b| value(b).is_some_and(|b| a == b)))
            }
            ConditionPredicate::Exists(path) => find(item, path).is_some(),
            ConditionPredicate::Missing(path) => find(item, path).is_none(),
            ConditionPredicate::HasType(path, name) => {
                find(item, path).is_some_and(|v| v.type_name() == name)
            }
            ConditionPredicate::BeginsWith(a, b) => both(value(a), value(b), begins_with),
            ConditionPredicate::Contains(a, b) => both(value(a), value(b), contains),
        }
    }

    fn value<'a>(&'a self, operand: &Operand, item: &'a Item) -> Option<Cow<'a, AttributeValue>> {
        match operand {
            Operand::Path(path) => find(item, path).map(Cow::Borrowed),
            Operand::Value(id) => self.values.get(*id).map(Cow::Borrowed),
            Operand::Size(path) => find(item, path).and_then(size).map(Cow::Owned),
        }
    }
}

fn pop(answers: &mut Vec<bool>) -> bool {
    answers.pop().unwrap_or(false)
}

fn both(
    a: Option<Cow<'_, AttributeValue>>,
    b: Option<Cow<'_, AttributeValue>>,
    test: fn(&AttributeValue, &AttributeValue) -> bool,
) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => test(&a, &b),
        _ => false,
    }
}

/// Evaluates a comparison. A missing value is unequal to everything, and has no order.
fn compare(
    comparator: ExpressionComparator,
    a: Option<Cow<'_, AttributeValue>>,
    b: Option<Cow<'_, AttributeValue>>,
) -> bool {
    let (Some(a), Some(b)) = (a, b) else {
        return comparator == ExpressionComparator::Ne;
    };
    let ordering = || order(&a, &b);
    match comparator {
        ExpressionComparator::Eq => a == b,
        ExpressionComparator::Ne => a != b,
        ExpressionComparator::Lt => ordering().is_some_and(Ordering::is_lt),
        ExpressionComparator::Le => ordering().is_some_and(Ordering::is_le),
        ExpressionComparator::Gt => ordering().is_some_and(Ordering::is_gt),
        ExpressionComparator::Ge => ordering().is_some_and(Ordering::is_ge),
    }
}

impl ConditionPredicate {
    fn collect_paths<'a>(&'a self, paths: &mut Vec<&'a DocumentPath>) {
        let mut operand = |operand: &'a Operand| match operand {
            Operand::Path(path) | Operand::Size(path) => paths.push(path),
            Operand::Value(_) => {}
        };
        match self {
            ConditionPredicate::Compare(_, a, b)
            | ConditionPredicate::BeginsWith(a, b)
            | ConditionPredicate::Contains(a, b) => {
                operand(a);
                operand(b);
            }
            ConditionPredicate::Between(a, low, high) => {
                operand(a);
                operand(low);
                operand(high);
            }
            ConditionPredicate::In(a, operands) => {
                operand(a);
                operands.iter().for_each(operand);
            }
            ConditionPredicate::Exists(path)
            | ConditionPredicate::Missing(path)
            | ConditionPredicate::HasType(path, _) => paths.push(path),
        }
    }
}
