//! The grammar of metric math. Pure.

/// AWS's limit on an expression's length.
const CHARS_MAX: usize = 2_048;
const DEPTH_MAX: usize = 64;

/// Operators from the loosest to the tightest. A longer one comes before its own prefix.
const OPERATORS: [&[&str]; 6] = [
    &["||", "OR"],
    &["&&", "AND"],
    &["==", "!=", "<=", ">=", "<", ">"],
    &["+", "-"],
    &["*", "/"],
    &["^"],
];

#[derive(Debug, Clone, PartialEq)]
pub(super) enum MathExpression {
    Number(f64),
    /// A string, or a keyword such as `REPEAT`.
    Text(String),
    /// A reference, by id, to the result of another metric query.
    Id(String),
    List(Vec<MathExpression>),
    Call(String, Vec<MathExpression>),
    /// Operators of equal precedence, applied from left to right. The list is flat, so that a long sum causes no deep recursion.
    Chain(Box<MathExpression>, Vec<(&'static str, MathExpression)>),
}

impl MathExpression {
    pub(super) fn parse(text: &str) -> Result<MathExpression, String> {
        if text.chars().count() > CHARS_MAX {
            return Err(format!("it has more than {CHARS_MAX} characters"));
        }
        if text.trim_start().starts_with("SELECT ") {
            return Err("Metrics Insights is not offered, so use SEARCH".into());
        }
        let mut parser = ExpressionParser {
            rest: text,
            depth: 0,
        };
        let expression = parser.chain(0)?;
        if parser.rest.trim().is_empty() {
            Ok(expression)
        } else {
            Err(parser.unexpected())
        }
    }

    /// This expression and all within it.
    pub(super) fn parts(&self) -> Vec<&MathExpression> {
        let inner: Vec<&MathExpression> = match self {
            MathExpression::List(items) | MathExpression::Call(_, items) => items.iter().collect(),
            MathExpression::Chain(first, rest) => rest
                .iter()
                .map(|(_, operand)| operand)
                .chain([&**first])
                .collect(),
            _ => Vec::new(),
        };
        inner
            .into_iter()
            .flat_map(MathExpression::parts)
            .chain([self])
            .collect()
    }
}

struct ExpressionParser<'a> {
    rest: &'a str,
    depth: usize,
}

impl ExpressionParser<'_> {
    fn unexpected(&self) -> String {
        format!("invalid syntax at '{:.20}'", self.rest.trim())
    }

    fn eat(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        self.rest
            .strip_prefix(token)
            .inspect(|rest| self.rest = rest)
            .is_some()
    }

    fn chain(&mut self, level: usize) -> Result<MathExpression, String> {
        let Some(operators) = OPERATORS.get(level) else {
            self.depth += 1;
            if self.depth > DEPTH_MAX {
                return Err("it is nested too deeply".into());
            }
            return self.operand().inspect(|_| self.depth -= 1);
        };
        let first = self.chain(level + 1)?;
        let mut rest = Vec::new();
        while let Some(operator) = operators.iter().find(|operator| self.eat(operator)) {
            rest.push((*operator, self.chain(level + 1)?));
        }
        Ok(if rest.is_empty() {
            first
        } else {
            MathExpression::Chain(first.into(), rest)
        })
    }

    fn operand(&mut self) -> Result<MathExpression, String> {
        if self.eat("-") {
            return Ok(MathExpression::Chain(
                MathExpression::Number(0.0).into(),
                vec![("-", self.chain(OPERATORS.len() - 1)?)],
            ));
        }
        if self.eat("(") {
            let inner = self.chain(0)?;
            return if self.eat(")") {
                Ok(inner)
            } else {
                Err(self.unexpected())
            };
        }
        if self.eat("[") {
            return self.items("]").map(MathExpression::List);
        }
        if let Some(quote) = ["'", "\""].into_iter().find(|quote| self.eat(quote)) {
            let (text, rest) = self.rest.split_once(quote).ok_or("a string does not end")?;
            self.rest = rest;
            return Ok(MathExpression::Text(text.into()));
        }
        let end = self
            .rest
            .find(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        let unexpected = self.unexpected();
        self.rest = rest;
        match word.chars().next() {
            Some('a'..='z') => Ok(MathExpression::Id(word.into())),
            Some('A'..='Z') if self.eat("(") => {
                Ok(MathExpression::Call(word.into(), self.items(")")?))
            }
            Some('A'..='Z') => Ok(MathExpression::Text(word.into())),
            _ => word
                .parse()
                .map(MathExpression::Number)
                .map_err(|_| unexpected),
        }
    }

    fn items(&mut self, end: &str) -> Result<Vec<MathExpression>, String> {
        let mut items = Vec::new();
        while !self.eat(end) {
            if !items.is_empty() && !self.eat(",") {
                return Err(self.unexpected());
            }
            items.push(self.chain(0)?);
        }
        Ok(items)
    }
}
