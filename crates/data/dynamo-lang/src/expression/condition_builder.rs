//! Builds conditions one predicate at a time, and validates their operands.
//!
//! Owns AWS's operand validation, which rejects invalid constants before any item is read. Both expressions and PartiQL are built
//! with it. Must not know of text.

use super::compare::{is_ordered, order, size};
use super::condition::{Condition, ConditionInstruction, ConditionPredicate, Operand};
use super::paths::describe;
use super::resolve_placeholders::ConstantTable;
use super::syntax_tree::ExpressionComparator;
use crate::{AttributeValue, DocumentPath};

/// How many operands IN may have.
const IN_OPERANDS_MAX: usize = 100;
/// AWS's type name for a path, whose type is unknown until an item is read.
const ANY_TYPE: &str = "{S,SS,N,NS,B,BS,BOOL,NULL,L,M,HD,DOUBLE,FLOAT,HDS,FS,DOUBLESET,DICT,DECIMAL,INT,DECIMALSET,INTSET}";
/// The types that `attribute_type` knows, in AWS's order.
const TYPE_NAMES: [&str; 10] = ["B", "NULL", "SS", "BOOL", "L", "BS", "N", "NS", "S", "M"];

#[derive(Debug, Default)]
pub(crate) struct ConditionBuilder<'a> {
    /// The constants that the condition's operands refer to.
    pub(crate) values: ConstantTable<'a>,
    steps: Vec<ConditionInstruction>,
}

impl ConditionBuilder<'_> {
    /// Builds the condition from the postfix instructions added so far.
    pub(crate) fn build(self) -> Condition {
        Condition {
            steps: self.steps,
            values: self.values.into_values(),
        }
    }

    /// Adds an AND, OR or NOT instruction, which combines or negates the preceding results.
    pub(crate) fn join(&mut self, step: ConditionInstruction) {
        self.steps.push(step);
    }

    /// Appends a predicate to the condition that is being built, without validating its operands.
    pub(crate) fn test(&mut self, test: ConditionPredicate) {
        self.steps.push(ConditionInstruction::Test(test));
    }

    /// The operand's type, if it is statically known.
    fn static_type(&self, operand: &Operand) -> Option<&'static str> {
        match operand {
            Operand::Path(_) => None,
            Operand::Value(id) => Some(self.values.get(*id).type_name()),
            Operand::Size(_) => Some("N"),
        }
    }

    /// Validates and adds a comparison such as `a = b`.
    pub(crate) fn compare(
        &mut self,
        comparator: ExpressionComparator,
        a: Operand,
        b: Operand,
    ) -> Result<(), String> {
        check_distinct(comparator.text(), &a, std::slice::from_ref(&b))?;
        if comparator.is_ordering() {
            self.check_types(comparator.text(), [&a, &b], is_ordered)?;
        }
        self.test(ConditionPredicate::Compare(comparator, a, b));
        Ok(())
    }

    /// `a BETWEEN b AND c`.
    pub(crate) fn between(&mut self, [a, low, high]: [Operand; 3]) -> Result<(), String> {
        let bounds = [low, high];
        check_distinct("BETWEEN", &a, &bounds)?;
        let [low, high] = bounds;
        self.check_types("BETWEEN", [&a, &low, &high], is_ordered)?;
        if let (Operand::Value(low), Operand::Value(high)) = (&low, &high) {
            check_bounds(self.values.get(*low), self.values.get(*high))?;
        }
        self.test(ConditionPredicate::Between(a, low, high));
        Ok(())
    }

    /// `a IN (b, …)`.
    pub(crate) fn is_in(&mut self, a: Operand, operands: Vec<Operand>) -> Result<(), String> {
        if operands.len() > IN_OPERANDS_MAX {
            return Err(format!(
                "The IN operator is provided with too many operands; number of operands: {}",
                operands.len()
            ));
        }
        check_distinct("IN", &a, &operands)?;
        self.test(ConditionPredicate::In(a, operands));
        Ok(())
    }

    /// Adds a call of a Boolean function. Its name and operand count are already validated.
    pub(crate) fn function(
        &mut self,
        name: &str,
        first: Operand,
        second: Option<Operand>,
    ) -> Result<(), String> {
        let test = match (name, second) {
            ("begins_with", Some(second)) => {
                check_distinct(name, &first, std::slice::from_ref(&second))?;
                self.check_types(name, [&first, &second], |t| matches!(t, "S" | "B"))?;
                ConditionPredicate::BeginsWith(first, second)
            }
            ("contains", Some(second)) => {
                check_distinct(name, &first, std::slice::from_ref(&second))?;
                ConditionPredicate::Contains(first, second)
            }
            // AWS also accepts a constant as the first argument, although its guide says a path (ScyllaDB's tests against AWS).
            ("attribute_type", Some(second)) => match first {
                Operand::Value(id) => {
                    let fits = self.values.get(id).type_name() == self.type_named(&second)?;
                    constant(fits, id)
                }
                other => {
                    let path = required_path(name, other)?;
                    ConditionPredicate::HasType(path, self.type_named(&second)?)
                }
            },
            ("attribute_exists", _) => ConditionPredicate::Exists(required_path(name, first)?),
            _ => ConditionPredicate::Missing(required_path(name, first)?),
        };
        self.test(test);
        Ok(())
    }

    /// `size(a)`.
    pub(crate) fn size(&mut self, operand: Operand) -> Result<Operand, String> {
        match operand {
            Operand::Path(path) => Ok(Operand::Size(path)),
            Operand::Size(_) => Err(type_error("size", "N")),
            Operand::Value(id) => {
                let value = self.values.get(id);
                let size = size(value).ok_or_else(|| type_error("size", value.type_name()))?;
                Ok(Operand::Value(self.values.add(size)))
            }
        }
    }

    fn type_named(&self, operand: &Operand) -> Result<String, String> {
        let value = match operand {
            Operand::Value(id) => self.values.get(*id),
            Operand::Path(_) => return Err(type_error("attribute_type", ANY_TYPE)),
            Operand::Size(_) => return Err(type_error("attribute_type", "N")),
        };
        match value {
            AttributeValue::S(name) if TYPE_NAMES.contains(&name.as_str()) => Ok(name.clone()),
            AttributeValue::S(name) => Err(format!(
                "Invalid attribute type name found; type: {name}, valid types: {{{}}}",
                TYPE_NAMES.join(",")
            )),
            other => Err(type_error("attribute_type", other.type_name())),
        }
    }

    fn check_types<const N: usize>(
        &self,
        operator: &str,
        operands: [&Operand; N],
        allowed: impl Fn(&str) -> bool,
    ) -> Result<(), String> {
        for operand in operands {
            if let Some(found) = self.static_type(operand).filter(|name| !allowed(name)) {
                return Err(type_error(operator, found));
            }
        }
        Ok(())
    }
}

/// Builds a predicate that is always true or always false, by comparing a constant with itself.
fn constant(holds: bool, id: usize) -> ConditionPredicate {
    let comparator = if holds {
        ExpressionComparator::Eq
    } else {
        ExpressionComparator::Ne
    };
    ConditionPredicate::Compare(comparator, Operand::Value(id), Operand::Value(id))
}

/// Rejects a predicate whose two operands are the same path, since its result would be constant.
fn check_distinct(operator: &str, first: &Operand, rest: &[Operand]) -> Result<(), String> {
    match first {
        Operand::Path(path) if rest.contains(first) => Err(format!(
            "The first operand must be distinct from the remaining operands for this operator or function; operator: {operator}, first operand: {}",
            describe(path)
        )),
        _ => Ok(()),
    }
}

fn required_path(function: &str, operand: Operand) -> Result<DocumentPath, String> {
    match operand {
        Operand::Path(path) => Ok(path),
        _ => Err(path_required(function)),
    }
}

/// The error message for an argument of `function` that is not a path.
pub(crate) fn path_required(function: &str) -> String {
    format!("Operator or function requires a document path; operator or function: {function}")
}

/// The error message for a constant whose type `operator` does not accept.
pub(crate) fn type_error(operator: &str, found: &str) -> String {
    format!(
        "Incorrect operand type for operator or function; operator or function: {operator}, operand type: {found}"
    )
}

/// Rejects BETWEEN bounds that no value can satisfy.
fn check_bounds(low: &AttributeValue, high: &AttributeValue) -> Result<(), String> {
    let wrong = match order(low, high) {
        Some(ordering) if ordering.is_le() => return Ok(()),
        Some(_) => "upper bound to be greater than or equal to lower bound",
        None => "same data type for lower and upper bounds",
    };
    Err(format!(
        "The BETWEEN operator requires {wrong}; lower bound operand: AttributeValue: {{{}}}, upper bound operand: AttributeValue: {{{}}}",
        describe_bound(low),
        describe_bound(high)
    ))
}

fn describe_bound(value: &AttributeValue) -> String {
    match value {
        AttributeValue::S(text) => format!("S:{text}"),
        AttributeValue::N(number) => format!("N:{number}"),
        // For a binary value, AWS's message prints the Java buffer object instead of its content.
        AttributeValue::B(bytes) => {
            let length = bytes.len();
            format!("B:java.nio.HeapByteBuffer[pos=0 lim={length} cap={length}]")
        }
        other => other.type_name().to_owned(),
    }
}
