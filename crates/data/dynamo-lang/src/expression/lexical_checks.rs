//! Lexical checks of an expression: reserved words, list indices, function names, and where each function is allowed.
//!
//! Owns the list of functions and the limit on operators. Must not know what placeholders stand for.

use std::collections::BTreeSet;
use std::ops::Range;

use super::kind::ExpressionKind;
use super::lexer::TokenizedExpression;
use super::parser::ExpressionParser;
use super::reserved_words::is_reserved;
use super::syntax_tree::{RawPathStep, SyntaxNode, SyntaxNodeId, SyntaxTree};

/// How many operators an expression may have.
const OPERATORS_MAX: usize = 300;
/// The greatest index of a list that can be written.
const INDEX_MAX: usize = 2_147_483_647;

/// The position in a DynamoDB expression where a function may be called: as a condition, as an operand, or in an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FunctionCallContext {
    Condition,
    Operand,
    Update,
}

/// Each function's name, operand count, and the context that allows it.
const FUNCTIONS: [(&str, usize, FunctionCallContext); 8] = [
    ("attribute_exists", 1, FunctionCallContext::Condition),
    ("attribute_not_exists", 1, FunctionCallContext::Condition),
    ("attribute_type", 2, FunctionCallContext::Condition),
    ("begins_with", 2, FunctionCallContext::Condition),
    ("contains", 2, FunctionCallContext::Condition),
    ("size", 1, FunctionCallContext::Operand),
    ("if_not_exists", 2, FunctionCallContext::Update),
    ("list_append", 2, FunctionCallContext::Update),
];

/// Checks the attribute paths and function calls among these syntax tree nodes, in the order of the expression's text. `root` is
/// the node of a whole condition, or of a SET action's value.
pub(crate) fn check_nodes(
    parser: &ExpressionParser<'_>,
    kind: ExpressionKind,
    nodes: Range<SyntaxNodeId>,
    root: SyntaxNodeId,
) -> Result<(), String> {
    let tree = &parser.tree;
    let mut named: Vec<(usize, SyntaxNodeId)> = nodes
        .clone()
        .filter_map(|id| Some((first_token(tree.node(id))?, id)))
        .collect();
    named.sort_unstable();
    let conditions = condition_places(tree, nodes, root);
    for (_, id) in named {
        match tree.node(id) {
            SyntaxNode::Path(steps) => check_path(&parser.tokens, steps)?,
            SyntaxNode::Call(name, arguments) => {
                let name = parser.tokens.text_of(*name);
                let place = if kind == ExpressionKind::Update {
                    FunctionCallContext::Update
                } else if conditions.contains(&id) {
                    FunctionCallContext::Condition
                } else {
                    FunctionCallContext::Operand
                };
                check_function(name, place)?;
                // Skip the operand count of an update expression's functions. It is checked later, when value placeholders are
                // resolved.
                if place != FunctionCallContext::Update {
                    check_operand_count(name, arguments.len())?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn first_token(node: &SyntaxNode) -> Option<usize> {
    match node {
        SyntaxNode::Call(name, _) => Some(*name),
        SyntaxNode::Path(steps) => steps.first().map(|step| match step {
            RawPathStep::Name(token)
            | RawPathStep::Placeholder(token)
            | RawPathStep::Index(token) => *token,
        }),
        _ => None,
    }
}

/// Finds the nodes in positions that require a Boolean result.
fn condition_places(
    tree: &SyntaxTree,
    nodes: Range<SyntaxNodeId>,
    root: SyntaxNodeId,
) -> BTreeSet<SyntaxNodeId> {
    let mut places = BTreeSet::from([root]);
    // Visit the syntax tree from the top down: a node's id is greater than those of its children.
    for id in nodes.rev() {
        if !places.contains(&id) {
            continue;
        }
        match tree.node(id) {
            SyntaxNode::And(left, right) | SyntaxNode::Or(left, right) => {
                places.extend([*left, *right])
            }
            SyntaxNode::Not(inner) | SyntaxNode::Paren(inner) => {
                places.insert(*inner);
            }
            _ => {}
        }
    }
    places
}

/// Refuses reserved words and indices out of range.
pub(crate) fn check_path(
    tokens: &TokenizedExpression<'_>,
    steps: &[RawPathStep],
) -> Result<(), String> {
    for step in steps {
        match *step {
            RawPathStep::Name(token) => {
                let name = tokens.text_of(token);
                if is_reserved(name) {
                    return Err(format!(
                        "Attribute name is a reserved keyword; reserved keyword: {name}"
                    ));
                }
            }
            RawPathStep::Index(token) => {
                let digits = tokens.text_of(token);
                if digits
                    .parse()
                    .map_or(true, |index: usize| index > INDEX_MAX)
                {
                    return Err(format!(
                        "List index is not within the allowable range; index: [{digits}]"
                    ));
                }
            }
            RawPathStep::Placeholder(_) => {}
        }
    }
    Ok(())
}

fn check_function(name: &str, place: FunctionCallContext) -> Result<(), String> {
    let Some((_, _, known)) = FUNCTIONS.iter().find(|(known, ..)| *known == name) else {
        return Err(format!("Invalid function name; function: {name}"));
    };
    let wrong = match (known, place) {
        (known, place) if *known == place => return Ok(()),
        (_, FunctionCallContext::Update) => "The function is not allowed in an update expression",
        (FunctionCallContext::Update, _) => "The function is not allowed in a condition expression",
        _ => "The function is not allowed to be used this way in an expression",
    };
    Err(format!("{wrong}; function: {name}"))
}

/// Refuses a call of a known function with too many or too few operands.
pub(crate) fn check_operand_count(name: &str, count: usize) -> Result<(), String> {
    match FUNCTIONS.iter().find(|(known, ..)| *known == name) {
        Some((_, wanted, _)) if *wanted != count => Err(format!(
            "Incorrect number of operands for operator or function; operator or function: {name}, number of operands: {count}"
        )),
        _ => Ok(()),
    }
}

/// Rejects expressions with more than 300 operators. Function calls and the commas of a list do not count.
pub(crate) fn check_operators(tree: &SyntaxTree) -> Result<(), String> {
    let count = (0..tree.len())
        .filter(|id| {
            !matches!(
                tree.node(*id),
                SyntaxNode::Path(_)
                    | SyntaxNode::Value(_)
                    | SyntaxNode::Call(..)
                    | SyntaxNode::Paren(_)
            )
        })
        .count();
    if count <= OPERATORS_MAX {
        return Ok(());
    }
    // AWS's error message always gives the operator count as the limit plus one, whatever the real count is.
    Err(format!(
        "The expression contains too many operators; operator count: {}",
        OPERATORS_MAX + 1
    ))
}
