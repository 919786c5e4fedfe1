//! The tokens of expressions.
//!
//! Owns which characters make a name, a placeholder or an operator, and what a syntax error says. Must not know the
//! grammar.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExpressionTokenKind {
    /// A bare name.
    Name,
    /// `#name`.
    NamePlaceholder,
    /// `:value`.
    ValuePlaceholder,
    /// Digits: an index.
    Digits,
    /// A word of the grammar, in any case.
    Keyword(Keyword),
    /// An operator or punctuation.
    Symbol(OperatorSymbol),
    /// A character that begins no token.
    Unknown,
    /// The end of the text.
    End,
}

/// The words of the grammar. One lexer serves all kinds of expression, so none of them can be a bare name in any.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keyword {
    /// `AND`.
    And,
    /// `OR`.
    Or,
    /// `NOT`.
    Not,
    /// `BETWEEN`.
    Between,
    /// `IN`.
    In,
    /// `SET`.
    Set,
    /// `REMOVE`.
    Remove,
    /// `ADD`.
    Add,
    /// `DELETE`.
    Delete,
}

/// Operators and punctuation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OperatorSymbol {
    /// `=`.
    Equal,
    /// `<>`.
    NotEqual,
    /// `<`.
    Less,
    /// `<=`.
    LessEqual,
    /// `>`.
    Greater,
    /// `>=`.
    GreaterEqual,
    /// `(`.
    Open,
    /// `)`.
    Close,
    /// `[`.
    OpenBracket,
    /// `]`.
    CloseBracket,
    /// `,`.
    Comma,
    /// `.`.
    Dot,
    /// `+`.
    Plus,
    /// `-`.
    Minus,
}

const KEYWORDS: [(&str, Keyword); 9] = [
    ("AND", Keyword::And),
    ("OR", Keyword::Or),
    ("NOT", Keyword::Not),
    ("BETWEEN", Keyword::Between),
    ("IN", Keyword::In),
    ("SET", Keyword::Set),
    ("REMOVE", Keyword::Remove),
    ("ADD", Keyword::Add),
    ("DELETE", Keyword::Delete),
];

/// The lexer's symbols. Longer ones come before their prefixes, so that the longest matches.
const SYMBOLS: [(&str, OperatorSymbol); 14] = [
    ("<>", OperatorSymbol::NotEqual),
    ("<=", OperatorSymbol::LessEqual),
    (">=", OperatorSymbol::GreaterEqual),
    ("=", OperatorSymbol::Equal),
    ("<", OperatorSymbol::Less),
    (">", OperatorSymbol::Greater),
    ("(", OperatorSymbol::Open),
    (")", OperatorSymbol::Close),
    ("[", OperatorSymbol::OpenBracket),
    ("]", OperatorSymbol::CloseBracket),
    (",", OperatorSymbol::Comma),
    (".", OperatorSymbol::Dot),
    ("+", OperatorSymbol::Plus),
    ("-", OperatorSymbol::Minus),
];

/// A token and the bytes it covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ExpressionToken {
    /// The token's kind.
    pub(crate) kind: ExpressionTokenKind,
    /// The offset of the token's first byte.
    pub(crate) start: usize,
    /// The offset after the token's last byte.
    pub(crate) end: usize,
}

/// A text and its tokens, the last of which is `End`.
#[derive(Debug)]
pub(crate) struct TokenizedExpression<'a> {
    text: &'a str,
    tokens: Vec<ExpressionToken>,
}

impl<'a> TokenizedExpression<'a> {
    /// Tokenizes `text`. Never fails.
    pub(crate) fn of(text: &'a str) -> TokenizedExpression<'a> {
        let mut tokens = Vec::new();
        let mut at = 0;
        while let Some(first) = text[at..].chars().next() {
            if matches!(first, ' ' | '\t' | '\r' | '\n') {
                at += 1;
                continue;
            }
            let (kind, length) = token_at(&text[at..], first);
            let end = at + length;
            tokens.push(ExpressionToken {
                kind,
                start: at,
                end,
            });
            at = end;
        }
        tokens.push(ExpressionToken {
            kind: ExpressionTokenKind::End,
            start: text.len(),
            end: text.len(),
        });
        TokenizedExpression { text, tokens }
    }

    /// The token at `index`; beyond the last one, the last one.
    pub(crate) fn get(&self, index: usize) -> ExpressionToken {
        self.tokens[index.min(self.tokens.len() - 1)]
    }

    /// The token's own text.
    pub(crate) fn text_of(&self, index: usize) -> &'a str {
        let token = self.get(index);
        &self.text[token.start..token.end]
    }

    /// AWS's message for an unexpected token. It quotes the token, and the text from the previous token to the next.
    pub(crate) fn syntax_error(&self, index: usize) -> String {
        let index = index.min(self.tokens.len() - 1);
        let token = match self.tokens[index].kind {
            ExpressionTokenKind::End => "<EOF>",
            _ => self.text_of(index),
        };
        let start = self.tokens[index.saturating_sub(1)].start;
        let near = &self.text[start..self.get(index + 1).end];
        format!("Syntax error; token: \"{token}\", near: \"{near}\"")
    }
}

/// The token that `rest` begins with, and its length in bytes.
fn token_at(rest: &str, first: char) -> (ExpressionTokenKind, usize) {
    match first {
        'a'..='z' | 'A'..='Z' => {
            let word = &rest[..word_length(rest)];
            let keyword = KEYWORDS
                .iter()
                .find(|(text, _)| text.eq_ignore_ascii_case(word));
            let kind = keyword.map_or(ExpressionTokenKind::Name, |(_, keyword)| {
                ExpressionTokenKind::Keyword(*keyword)
            });
            (kind, word.len())
        }
        '#' | ':' => match (first, 1 + word_length(&rest[1..])) {
            (_, 1) => (ExpressionTokenKind::Unknown, 1),
            ('#', length) => (ExpressionTokenKind::NamePlaceholder, length),
            (_, length) => (ExpressionTokenKind::ValuePlaceholder, length),
        },
        // Indices are written without leading zeros.
        '0' => (ExpressionTokenKind::Digits, 1),
        '1'..='9' => {
            let end = rest.find(|c: char| !c.is_ascii_digit());
            (ExpressionTokenKind::Digits, end.unwrap_or(rest.len()))
        }
        _ => SYMBOLS
            .iter()
            .find(|(text, _)| rest.starts_with(text))
            .map_or(
                (ExpressionTokenKind::Unknown, first.len_utf8()),
                |(text, symbol)| (ExpressionTokenKind::Symbol(*symbol), text.len()),
            ),
    }
}

fn word_length(text: &str) -> usize {
    text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .unwrap_or(text.len())
}
