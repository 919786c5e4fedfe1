//! The tokens of PartiQL.
//!
//! Owns comments, quotes and numbers. Must not know the grammar.

#[derive(Debug, Clone, PartialEq)]
pub(super) enum PartiqlToken {
    /// A bare word: a keyword, a function or a name.
    Word(String),
    /// A name in double quotes.
    Quoted(String),
    /// A text in single quotes.
    Text(String),
    /// An unsigned number as it is written.
    Number(String),
    /// An operator or punctuation.
    Symbol(&'static str),
    /// The end.
    End,
}

/// A token, and the character of the statement that it begins at.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct PositionedPartiqlToken {
    pub(super) token: PartiqlToken,
    pub(super) start: usize,
    pub(super) length: usize,
}

/// The lexer's symbols. Longer ones come before their prefixes, so that the longest matches.
const SYMBOLS: [&str; 24] = [
    "<<", ">>", "<=", ">=", "<>", "!=", "||", "=", "<", ">", "(", ")", "[", "]", "{", "}", ",",
    ".", ":", ";", "?", "+", "-", "*",
];

/// All tokens, the last of which is `End`; `None` on a lexical error.
pub(super) fn tokens(statement: &str) -> Option<Vec<PositionedPartiqlToken>> {
    let letters: Vec<char> = statement.chars().collect();
    let mut found = Vec::new();
    let mut at = skip_blanks(&letters, 0)?;
    while at < letters.len() {
        let (token, end) = token_at(&letters, at)?;
        found.push(PositionedPartiqlToken {
            token,
            start: at,
            length: end - at,
        });
        at = skip_blanks(&letters, end)?;
    }
    found.push(PositionedPartiqlToken {
        token: PartiqlToken::End,
        start: letters.len(),
        length: 0,
    });
    Some(found)
}

/// The statement with a prefix before its table's name. None if it names no table.
#[must_use]
pub fn with_table_prefix(statement: &str, prefix: &str) -> Option<String> {
    let is_keyword = |word: &str| {
        ["FROM", "INTO", "UPDATE"]
            .iter()
            .any(|keyword| word.eq_ignore_ascii_case(keyword))
    };
    let name = tokens(statement)?
        .into_iter()
        .skip_while(|placed| !matches!(&placed.token, PartiqlToken::Word(word) if is_keyword(word)))
        .nth(1)?;
    let quotes = usize::from(!matches!(name.token, PartiqlToken::Word(_)));
    let (at, _) = statement.char_indices().nth(name.start + quotes)?;
    Some([&statement[..at], prefix, &statement[at..]].concat())
}

/// Returns the index of the first character from `at` on that is neither white space nor part of a comment. `None` if a block
/// comment is not closed.
fn skip_blanks(letters: &[char], mut at: usize) -> Option<usize> {
    loop {
        let rest = &letters[at..];
        match rest {
            [blank, ..] if blank.is_whitespace() => at += 1,
            ['-', '-', ..] => {
                let end = rest.iter().position(|letter| *letter == '\n');
                at += end.unwrap_or(rest.len());
            }
            ['/', '*', ..] => {
                let end = rest[2..].windows(2).position(|pair| pair == ['*', '/'])?;
                at += end + 4;
            }
            _ => return Some(at),
        }
    }
}

fn token_at(letters: &[char], at: usize) -> Option<(PartiqlToken, usize)> {
    let rest = &letters[at..];
    match rest {
        ['\'', ..] => quoted(letters, at, '\'').map(|(text, end)| (PartiqlToken::Text(text), end)),
        ['"', ..] => quoted(letters, at, '"').map(|(text, end)| (PartiqlToken::Quoted(text), end)),
        [digit, ..] if digit.is_ascii_digit() => Some(number(letters, at)),
        ['.', digit, ..] if digit.is_ascii_digit() => Some(number(letters, at)),
        [first, ..] if is_word_start(*first) => {
            let length = rest
                .iter()
                .take_while(|l| is_word_start(**l) || l.is_ascii_digit())
                .count();
            let word = rest[..length].iter().collect();
            Some((PartiqlToken::Word(word), at + length))
        }
        _ => SYMBOLS.iter().find_map(|symbol| {
            let matches = symbol.chars().eq(rest.iter().copied().take(symbol.len()));
            matches.then(|| (PartiqlToken::Symbol(symbol), at + symbol.len()))
        }),
    }
}

fn is_word_start(letter: char) -> bool {
    letter.is_alphabetic() || letter == '_' || letter == '$'
}

/// Reads a quoted token up to its closing quote. A doubled quote is an escaped one.
fn quoted(letters: &[char], start: usize, quote: char) -> Option<(String, usize)> {
    let mut text = String::new();
    let mut at = start + 1;
    loop {
        let letter = *letters.get(at)?;
        at += 1;
        if letter == quote {
            if letters.get(at) != Some(&quote) {
                return Some((text, at));
            }
            at += 1;
        }
        text.push(letter);
    }
}

/// Digits, a fraction, an exponent; an `e` that no digits follow is another token.
fn number(letters: &[char], start: usize) -> (PartiqlToken, usize) {
    let digits = |from: usize| {
        letters[from.min(letters.len())..]
            .iter()
            .take_while(|letter| letter.is_ascii_digit())
            .count()
    };
    let mut end = start + digits(start);
    if letters.get(end) == Some(&'.') {
        end += 1 + digits(end + 1);
    }
    if matches!(letters.get(end), Some('e' | 'E')) {
        let signed = usize::from(matches!(letters.get(end + 1), Some('+' | '-')));
        let exponent = digits(end + 1 + signed);
        if exponent > 0 {
            end += 1 + signed + exponent;
        }
    }
    (
        PartiqlToken::Number(letters[start..end].iter().collect()),
        end,
    )
}
