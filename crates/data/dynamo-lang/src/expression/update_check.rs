//! Parses and validates an update expression, and converts it to an `Update`.
//!
//! Owns the expression's grammar and the order of its checks, which is AWS's. Lexical checks come first, clause by clause, and then
//! the paths that are changed. Names and values come last, from the last action back to the first. Must not know any item.

use super::condition_builder::{path_required, type_error};
use super::kind::ExpressionKind;
use super::lexer::{Keyword, Symbol, TokenKind};
use super::parser::Parser;
use super::paths::{check_clashes, describe};
use super::placeholders::Placeholders;
use super::resolve::{ValueTable, resolve_path};
use super::tree::{Node, NodeId, RawStep};
use super::update::{Action, Update, ValueStep};
use super::words::{check_nodes, check_operand_count, check_operators, check_path};
use crate::{AttributeValue, Path, ValidationError};

/// The four clauses of an update: SET, REMOVE, ADD and DELETE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Section {
    Set,
    Remove,
    Add,
    Delete,
}

impl Section {
    fn name(self) -> &'static str {
        match self {
            Section::Set => "SET",
            Section::Remove => "REMOVE",
            Section::Add => "ADD",
            Section::Delete => "DELETE",
        }
    }
}

/// An action's right-hand side, before placeholders are resolved.
#[derive(Debug)]
enum RawValue {
    Nothing,
    /// The token index of a `:value` placeholder.
    Placeholder(usize),
    /// The range of syntax tree nodes of a SET value: the first node, and the root, which is the last.
    Nodes(NodeId, NodeId),
}

#[derive(Debug)]
struct RawAction {
    section: Section,
    /// The position of the action's clause in the update expression, which tells a repeated SET clause from the first.
    occurrence: usize,
    path: Vec<RawStep>,
    value: RawValue,
}

/// Parses and validates an update expression.
pub(crate) fn parse(
    text: &str,
    placeholders: &mut Placeholders,
) -> Result<Update, ValidationError> {
    let kind = ExpressionKind::Update;
    kind.check_size(text)?;
    let mut parser = Parser::new(text);
    let actions = parse_sections(&mut parser).map_err(|what| kind.error(what))?;
    check(&parser, &actions, placeholders).map_err(|what| kind.error(what))
}

fn parse_sections(parser: &mut Parser<'_>) -> Result<Vec<RawAction>, String> {
    let mut actions = Vec::new();
    let mut occurrence = 0;
    loop {
        let section = match parser.peek() {
            TokenKind::Keyword(Keyword::Set) => Section::Set,
            TokenKind::Keyword(Keyword::Remove) => Section::Remove,
            TokenKind::Keyword(Keyword::Add) => Section::Add,
            TokenKind::Keyword(Keyword::Delete) => Section::Delete,
            _ => return Err(parser.syntax_error()),
        };
        parser.advance();
        loop {
            let path = parser.path()?;
            let value = parse_value(parser, section)?;
            actions.push(RawAction {
                section,
                occurrence,
                path,
                value,
            });
            if !parser.take(Symbol::Comma) {
                break;
            }
        }
        occurrence += 1;
        if parser.peek() == TokenKind::End {
            return Ok(actions);
        }
    }
}

fn parse_value(parser: &mut Parser<'_>, section: Section) -> Result<RawValue, String> {
    match section {
        Section::Remove => Ok(RawValue::Nothing),
        Section::Add | Section::Delete => parser.value().map(RawValue::Placeholder),
        Section::Set => {
            parser.expect(Symbol::Equal)?;
            let from = parser.tree.len();
            parser.set_value().map(|root| RawValue::Nodes(from, root))
        }
    }
}

fn check(
    parser: &Parser<'_>,
    raw: &[RawAction],
    placeholders: &mut Placeholders,
) -> Result<Update, String> {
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
    let mut values = ValueTable::default();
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
    Ok(Update {
        actions,
        values: values.into_values(),
        legacy: false,
    })
}

/// Runs the lexical checks on each clause, and rejects a repeated clause.
fn check_sections(parser: &Parser<'_>, raw: &[RawAction]) -> Result<(), String> {
    let mut seen: Vec<Section> = Vec::new();
    for first in raw {
        if seen.contains(&first.section) {
            continue;
        }
        seen.push(first.section);
        let of_section = || raw.iter().filter(|action| action.section == first.section);
        for action in of_section() {
            check_path(&parser.tokens, &action.path)?;
            if let RawValue::Nodes(from, root) = action.value {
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

fn check_value_words(parser: &Parser<'_>, from: NodeId, root: NodeId) -> Result<(), String> {
    check_nodes(parser, ExpressionKind::Update, from..root + 1, root)
}

/// Resolves the `#name` placeholders in a SET value. AWS does so before it resolves any `:value`.
fn resolve_names(
    parser: &Parser<'_>,
    action: &RawAction,
    placeholders: &mut Placeholders,
) -> Result<(), String> {
    let RawValue::Nodes(from, root) = action.value else {
        return Ok(());
    };
    for id in from..=root {
        if let Node::Path(steps) = parser.tree.node(id) {
            for step in steps {
                if let RawStep::Placeholder(token) = step {
                    placeholders.name(parser.tokens.text_of(*token))?;
                }
            }
        }
    }
    Ok(())
}

fn resolve_action<'a>(
    parser: &'a Parser<'_>,
    action: &RawAction,
    path: Path,
    values: &mut ValueTable<'a>,
    placeholders: &mut Placeholders,
) -> Result<Action, String> {
    match (&action.value, action.section) {
        (RawValue::Nodes(from, root), _) => {
            let mut resolver = ValueResolver {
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
            Ok(Action::Set(path, steps))
        }
        (RawValue::Placeholder(token), section) => {
            let id = values.resolve(parser.tokens.text_of(*token), placeholders)?;
            check_set_operand(section, values.get(id))?;
            Ok(match section {
                Section::Add => Action::Add(path, id),
                _ => Action::Delete(path, id),
            })
        }
        (RawValue::Nothing, _) => Ok(Action::Remove(path)),
    }
}

/// Validates an operand's type: ADD takes numbers and sets, DELETE only sets. AWS's message uses the long type names here.
fn check_set_operand(section: Section, value: &AttributeValue) -> Result<(), String> {
    let found = match value {
        AttributeValue::SS(_) | AttributeValue::NS(_) | AttributeValue::BS(_) => return Ok(()),
        AttributeValue::N(_) if section == Section::Add => return Ok(()),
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
struct Shape {
    steps: Vec<ValueStep>,
    path: Option<Path>,
    type_name: Option<&'static str>,
}

struct ValueResolver<'a, 'v> {
    parser: &'a Parser<'a>,
    from: NodeId,
    values: &'v mut ValueTable<'a>,
    shapes: Vec<Option<Shape>>,
}

impl ValueResolver<'_, '_> {
    fn visit(&mut self, id: NodeId, placeholders: &mut Placeholders) -> Result<Shape, String> {
        let parser = self.parser;
        match parser.tree.node(id) {
            Node::Path(steps) => {
                let path = resolve_path(&parser.tokens, steps, placeholders)?;
                Ok(Shape {
                    steps: vec![ValueStep::Path(path.clone())],
                    path: Some(path),
                    type_name: None,
                })
            }
            Node::Value(token) => {
                let text = parser.tokens.text_of(*token);
                let id = self.values.resolve(text, placeholders)?;
                Ok(Shape {
                    steps: vec![ValueStep::Value(id)],
                    path: None,
                    type_name: Some(self.values.get(id).type_name()),
                })
            }
            Node::Call(name, arguments) => {
                let name = parser.tokens.text_of(*name);
                check_operand_count(name, arguments.len())?;
                check_nesting(parser, name, arguments)?;
                let first = self.take(arguments[0]);
                let second = self.take(arguments[1]);
                match name {
                    "if_not_exists" => if_not_exists(first, second),
                    _ => combine("list_append", "L", first, second, ValueStep::ListAppend),
                }
            }
            Node::Arithmetic(sign, left, right) => {
                let left = self.take(*left);
                let right = self.take(*right);
                combine(sign.text(), "N", left, right, ValueStep::Arithmetic(*sign))
            }
            Node::Paren(inner) => Ok(self.take(*inner)),
            // The remaining kinds of syntax tree node are conditions, which cannot occur in a SET action's value.
            _ => Ok(Shape {
                steps: Vec::new(),
                path: None,
                type_name: None,
            }),
        }
    }

    fn take(&mut self, id: NodeId) -> Shape {
        self.shapes[id - self.from]
            .take()
            .expect("children stand before their one parent")
    }
}

/// Rejects a `list_append` nested in another, as AWS does (ScyllaDB's tests against AWS).
fn check_nesting(parser: &Parser<'_>, name: &str, arguments: &[NodeId]) -> Result<(), String> {
    let appends = |id: &NodeId| {
        let mut id = *id;
        while let Node::Paren(inner) = parser.tree.node(id) {
            id = *inner;
        }
        matches!(parser.tree.node(id), Node::Call(name, _) if parser.tokens.text_of(*name) == "list_append")
    };
    if name == "list_append" && arguments.iter().any(appends) {
        return Err(format!(
            "The function is not allowed to be used this way in an expression; function: {name}"
        ));
    }
    Ok(())
}

fn if_not_exists(first: Shape, second: Shape) -> Result<Shape, String> {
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
    steps.push(ValueStep::IfNotExists(path));
    Ok(Shape {
        steps,
        path: None,
        type_name: None,
    })
}

/// Checks that both operands have the type `wanted`, where their types are known without an item.
fn combine(
    operator: &str,
    wanted: &'static str,
    first: Shape,
    second: Shape,
    step: ValueStep,
) -> Result<Shape, String> {
    for shape in [&first, &second] {
        if let Some(found) = shape.type_name.filter(|found| *found != wanted) {
            return Err(type_error(operator, found));
        }
    }
    let mut steps = first.steps;
    steps.extend(second.steps);
    steps.push(step);
    Ok(Shape {
        steps,
        path: None,
        type_name: None,
    })
}
