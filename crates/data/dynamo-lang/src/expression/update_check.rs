//! Parses and validates an update expression, and converts it to an `ParsedUpdate`.
//!
//! Owns the expression's grammar and the order of its checks, which is AWS's. Lexical checks come first, clause by clause, and then
//! the paths that are changed. Names and values come last, from the last action back to the first. Must not know any item.

use super::condition_builder::{path_required, type_error};
use super::kind::ExpressionKind;
use super::lexer::{ExpressionTokenKind, Keyword, OperatorSymbol};
use super::lexical_checks::{check_nodes, check_operand_count, check_operators, check_path};
use super::parsed_update::{ParsedUpdate, SetValueInstruction, UpdateExpressionAction};
use super::parser::ExpressionParser;
use super::paths::{check_clashes, describe};
use super::placeholders::Placeholders;
use super::resolve_placeholders::{ConstantTable, resolve_path};
use super::syntax_tree::{RawPathStep, SyntaxNode, SyntaxNodeId};
use crate::{AttributeValue, DocumentPath, ValidationError};

/// The four clauses of an update: SET, REMOVE, ADD and DELETE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UpdateClauseKind {
    Set,
    Remove,
    Add,
    Delete,
}

impl UpdateClauseKind {
    fn name(self) -> &'static str {
        match self {
            UpdateClauseKind::Set => "SET",
            UpdateClauseKind::Remove => "REMOVE",
            UpdateClauseKind::Add => "ADD",
            UpdateClauseKind::Delete => "DELETE",
        }
    }
}

/// An action's right-hand side, before placeholders are resolved.
#[derive(Debug)]
enum RawActionValue {
    Nothing,
    /// The token index of a `:value` placeholder.
    Placeholder(usize),
    /// The range of syntax tree nodes of a SET value: the first node, and the root, which is the last.
    Nodes(SyntaxNodeId, SyntaxNodeId),
}

#[derive(Debug)]
struct RawUpdateAction {
    section: UpdateClauseKind,
    /// The position of the action's clause in the update expression, which tells a repeated SET clause from the first.
    occurrence: usize,
    path: Vec<RawPathStep>,
    value: RawActionValue,
}

/// Parses and validates an update expression.
pub(crate) fn parse(
    text: &str,
    placeholders: &mut Placeholders,
) -> Result<ParsedUpdate, ValidationError> {
    let kind = ExpressionKind::Update;
    kind.check_size(text)?;
    let mut parser = ExpressionParser::new(text);
    let actions = parse_sections(&mut parser).map_err(|what| kind.error(what))?;
    check(&parser, &actions, placeholders).map_err(|what| kind.error(what))
}

fn parse_sections(parser: &mut ExpressionParser<'_>) -> Result<Vec<RawUpdateAction>, String> {
    let mut actions = Vec::new();
    let mut occurrence = 0;
    loop {
        let section = match parser.peek() {
            ExpressionTokenKind::Keyword(Keyword::Set) => UpdateClauseKind::Set,
            ExpressionTokenKind::Keyword(Keyword::Remove) => UpdateClauseKind::Remove,
            ExpressionTokenKind::Keyword(Keyword::Add) => UpdateClauseKind::Add,
            ExpressionTokenKind::Keyword(Keyword::Delete) => UpdateClauseKind::Delete,
            _ => return Err(parser.syntax_error()),
        };
        parser.advance();
        loop {
            let path = parser.path()?;
            let value = parse_value(parser, section)?;
            actions.push(RawUpdateAction {
                section,
                occurrence,
                path,
                value,
            });
            if !parser.take(OperatorSymbol::Comma) {
                break;
            }
        }
        occurrence += 1;
        if parser.peek() == ExpressionTokenKind::End {
            return Ok(actions);
        }
    }
}

fn parse_value(
    parser: &mut ExpressionParser<'_>,
    section: UpdateClauseKind,
) -> Result<RawActionValue, String> {
    match section {
        UpdateClauseKind::Remove => Ok(RawActionValue::Nothing),
        UpdateClauseKind::Add | UpdateClauseKind::Delete => {
            parser.value().map(RawActionValue::Placeholder)
        }
        UpdateClauseKind::Set => {
            parser.expect(OperatorSymbol::Equal)?;
            let from = parser.tree.len();
            parser
                .set_value()
                .map(|root| RawActionValue::Nodes(from, root))
        }
    }
}

fn check(
    parser: &ExpressionParser<'_>,
    raw: &[RawUpdateAction],
    placeholders: &mut Placeholders,
) -> Result<ParsedUpdate, String> {
    check_operators(&parser.tree)?;
    check_sections(parser, raw)?;
    let mut paths = Vec::with_capacity(raw.len());
    for action in raw {
        paths.push(resolve_path(&parser.tokens, &action.path, placeholders)?);
    }
    check_clashes(&paths.iter().collect::<Vec<_>>())?;
    for action in raw.iter().rev() {
        resolve_names(parser, action, placeholders)?;
    }
    let mut values = ConstantTable::default();
    let mut actions = Vec::with_capacity(raw.len());
    for (action, path) in raw.iter().zip(paths).rev() {
        actions.push(resolve_action(
            parser,
            action,
            path,
            &mut values,
            placeholders,
        )?);
    }
    actions.reverse();
    Ok(ParsedUpdate {
        actions,
        values: values.into_values(),
        legacy: false,
    })
}

/// Runs the lexical checks on each clause, and rejects a repeated clause.
fn check_sections(parser: &ExpressionParser<'_>, raw: &[RawUpdateAction]) -> Result<(), String> {
    let mut seen: Vec<UpdateClauseKind> = Vec::new();
    for first in raw {
        if seen.contains(&first.section) {
            continue;
        }
        seen.push(first.section);
        let of_section = || raw.iter().filter(|action| action.section == first.section);
        for action in of_section() {
            check_path(&parser.tokens, &action.path)?;
            if let RawActionValue::Nodes(from, root) = action.value {
                check_value_words(parser, from, root)?;
            }
        }
        if of_section().any(|action| action.occurrence != first.occurrence) {
            return Err(format!(
                "The \"{}\" section can only be used once in an update expression;",
                first.section.name()
            ));
        }
    }
    Ok(())
}

fn check_value_words(
    parser: &ExpressionParser<'_>,
    from: SyntaxNodeId,
    root: SyntaxNodeId,
) -> Result<(), String> {
    check_nodes(parser, ExpressionKind::Update, from..root + 1, root)
}

/// Resolves the `#name` placeholders in a SET value. AWS does so before it resolves any `:value`.
fn resolve_names(
    parser: &ExpressionParser<'_>,
    action: &RawUpdateAction,
    placeholders: &mut Placeholders,
) -> Result<(), String> {
    let RawActionValue::Nodes(from, root) = action.value else {
        return Ok(());
    };
    for id in from..=root {
        if let SyntaxNode::Path(steps) = parser.tree.node(id) {
            for step in steps {
                if let RawPathStep::Placeholder(token) = step {
                    placeholders.name(parser.tokens.text_of(*token))?;
                }
            }
        }
    }
    Ok(())
}

fn resolve_action<'a>(
    parser: &'a ExpressionParser<'_>,
    action: &RawUpdateAction,
    path: DocumentPath,
    values: &mut ConstantTable<'a>,
    placeholders: &mut Placeholders,
) -> Result<UpdateExpressionAction, String> {
    match (&action.value, action.section) {
        (RawActionValue::Nodes(from, root), _) => {
            let mut resolver = UpdateSetValueCompiler {
                parser,
                from: *from,
                values,
                shapes: Vec::new(),
            };
            for id in *from..=*root {
                let shape = resolver.visit(id, placeholders)?;
                resolver.shapes.push(Some(shape));
            }
            let steps = match resolver.shapes.pop().flatten() {
                Some(shape) => shape.steps,
                None => Vec::new(),
            };
            Ok(UpdateExpressionAction::Set(path, steps))
        }
        (RawActionValue::Placeholder(token), section) => {
            let id = values.resolve(parser.tokens.text_of(*token), placeholders)?;
            check_set_operand(section, values.get(id))?;
            Ok(match section {
                UpdateClauseKind::Add => UpdateExpressionAction::Add(path, id),
                _ => UpdateExpressionAction::Delete(path, id),
            })
        }
        (RawActionValue::Nothing, _) => Ok(UpdateExpressionAction::Remove(path)),
    }
}

/// Validates an operand's type: ADD takes numbers and sets, DELETE only sets. AWS's message uses the long type names here.
fn check_set_operand(section: UpdateClauseKind, value: &AttributeValue) -> Result<(), String> {
    let found = match value {
        AttributeValue::SS(_) | AttributeValue::NS(_) | AttributeValue::BS(_) => return Ok(()),
        AttributeValue::N(_) if section == UpdateClauseKind::Add => return Ok(()),
        AttributeValue::N(_) => "NUMBER",
        AttributeValue::S(_) => "STRING",
        AttributeValue::B(_) => "BINARY",
        AttributeValue::Bool(_) => "BOOLEAN",
        AttributeValue::Null => "NULL",
        AttributeValue::L(_) => "LIST",
        AttributeValue::M(_) => "MAP",
    };
    let name = section.name();
    Err(format!(
        "Incorrect operand type for operator or function; operator: {name}, operand type: {found}, typeSet: ALLOWED_FOR_{name}_OPERAND"
    ))
}

/// The compiled form of a subexpression of a SET action's value. Includes its path and its type, where those are known without
/// reading an item.
struct CompiledSetValue {
    steps: Vec<SetValueInstruction>,
    path: Option<DocumentPath>,
    type_name: Option<&'static str>,
}

struct UpdateSetValueCompiler<'a, 'v> {
    parser: &'a ExpressionParser<'a>,
    from: SyntaxNodeId,
    values: &'v mut ConstantTable<'a>,
    shapes: Vec<Option<CompiledSetValue>>,
}

impl UpdateSetValueCompiler<'_, '_> {
    fn visit(
        &mut self,
        id: SyntaxNodeId,
        placeholders: &mut Placeholders,
    ) -> Result<CompiledSetValue, String> {
        let parser = self.parser;
        match parser.tree.node(id) {
            SyntaxNode::Path(steps) => {
                let path = resolve_path(&parser.tokens, steps, placeholders)?;
                Ok(CompiledSetValue {
                    steps: vec![SetValueInstruction::Path(path.clone())],
                    path: Some(path),
                    type_name: None,
                })
            }
            SyntaxNode::Value(token) => {
                let text = parser.tokens.text_of(*token);
                let id = self.values.resolve(text, placeholders)?;
                Ok(CompiledSetValue {
                    steps: vec![SetValueInstruction::Value(id)],
                    path: None,
                    type_name: Some(self.values.get(id).type_name()),
                })
            }
            SyntaxNode::Call(name, arguments) => {
                let name = parser.tokens.text_of(*name);
                check_operand_count(name, arguments.len())?;
                check_nesting(parser, name, arguments)?;
                let first = self.take(arguments[0]);
                let second = self.take(arguments[1]);
                match name {
                    "if_not_exists" => if_not_exists(first, second),
                    _ => combine(
                        "list_append",
                        "L",
                        first,
                        second,
                        SetValueInstruction::ListAppend,
                    ),
                }
            }
            SyntaxNode::Arithmetic(sign, left, right) => {
                let left = self.take(*left);
                let right = self.take(*right);
                combine(
                    sign.text(),
                    "N",
                    left,
                    right,
                    SetValueInstruction::Arithmetic(*sign),
                )
            }
            SyntaxNode::Paren(inner) => Ok(self.take(*inner)),
            // The remaining kinds of syntax tree node are conditions, which cannot occur in a SET action's value.
            _ => Ok(CompiledSetValue {
                steps: Vec::new(),
                path: None,
                type_name: None,
            }),
        }
    }

    fn take(&mut self, id: SyntaxNodeId) -> CompiledSetValue {
        self.shapes[id - self.from]
            .take()
            .expect("children stand before their one parent")
    }
}

/// Rejects a `list_append` nested in another, as AWS does (ScyllaDB's tests against AWS).
fn check_nesting(
    parser: &ExpressionParser<'_>,
    name: &str,
    arguments: &[SyntaxNodeId],
) -> Result<(), String> {
    let appends = |id: &SyntaxNodeId| {
        let mut id = *id;
        while let SyntaxNode::Paren(inner) = parser.tree.node(id) {
            id = *inner;
        }
        matches!(parser.tree.node(id), SyntaxNode::Call(name, _) if parser.tokens.text_of(*name) == "list_append")
    };
    if name == "list_append" && arguments.iter().any(appends) {
        return Err(format!(
            "The function is not allowed to be used this way in an expression; function: {name}"
        ));
    }
    Ok(())
}

fn if_not_exists(
    first: CompiledSetValue,
    second: CompiledSetValue,
) -> Result<CompiledSetValue, String> {
    let Some(path) = first.path else {
        return Err(path_required("if_not_exists"));
    };
    if second.path.as_ref() == Some(&path) {
        return Err(format!(
            "The first operand must be distinct from the remaining operands for this operator or function; operator: if_not_exists, first operand: {}",
            describe(&path)
        ));
    }
    let mut steps = second.steps;
    steps.push(SetValueInstruction::IfNotExists(path));
    Ok(CompiledSetValue {
        steps,
        path: None,
        type_name: None,
    })
}

/// Checks that both operands have the type `wanted`, where their types are known without an item.
fn combine(
    operator: &str,
    wanted: &'static str,
    first: CompiledSetValue,
    second: CompiledSetValue,
    step: SetValueInstruction,
) -> Result<CompiledSetValue, String> {
    for shape in [&first, &second] {
        if let Some(found) = shape.type_name.filter(|found| *found != wanted) {
            return Err(type_error(operator, found));
        }
    }
    let mut steps = first.steps;
    steps.extend(second.steps);
    steps.push(step);
    Ok(CompiledSetValue {
        steps,
        path: None,
        type_name: None,
    })
}
