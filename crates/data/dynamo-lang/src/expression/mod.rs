//! DynamoDB's expressions: conditions, filters, key conditions, updates and projections.
//!
//! Owns the grammar, AWS's limits and messages in AWS's order, and evaluation. Parsed forms are flat: they hold no
//! tree, so that neither evaluating nor sending nor dropping one needs stack. Must not know tables or keys' types.

mod compare;
mod condition;
mod condition_builder;
mod condition_validation;
mod key_condition;
mod kind;
mod lexer;
mod lexical_checks;
mod parsed_update;
mod parser;
mod paths;
mod placeholders;
mod projection;
mod reserved_words;
mod resolve_placeholders;
mod syntax_tree;
mod update_apply;
mod update_check;
mod update_item_size_limit;

#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) use tests::value_builders;

pub(crate) use compare::order;
pub(crate) use condition::{ConditionInstruction, ConditionPredicate, Operand};
pub(crate) use condition_builder::ConditionBuilder;
pub(crate) use parsed_update::{SetValueInstruction, UpdateExpressionAction};
pub(crate) use paths::{check_clashes, find};
pub(crate) use syntax_tree::{ArithmeticOperator, ExpressionComparator};

pub use condition::{Condition, ConditionParameterKind};
pub use key_condition::{KeyCondition, SortKeyCondition};
pub use kind::EXPRESSION_BYTES_MAX;
pub use parsed_update::{ParsedUpdate, UpdateExpressionResult};
pub use paths::check_scalar_keys;
pub use placeholders::Placeholders;
pub use projection::Projection;
