//! Parses DynamoDB items from Amazon Ion text.

use std::collections::BTreeSet;
use std::io;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use quorate_dynamo_lang::json::NESTING_MAX;
use quorate_dynamo_lang::{AttributeValue, Item};

use crate::input::{ItemParseResult, ItemParser, LookaheadReader};

enum IonParseError {
    File(io::Error),
    Item(&'static str),
}

impl From<io::Error> for IonParseError {
    fn from(error: io::Error) -> IonParseError {
        IonParseError::File(error)
    }
}

pub(crate) struct IonItemParser(LookaheadReader);

impl ItemParser for IonItemParser {
    fn next(&mut self) -> io::Result<Option<ItemParseResult>> {
        while self.take("$ion_1_0")? {}
        if self.peek()?.is_none() {
            return Ok(None);
        }
        let line = self.0.line;
        match self.item() {
            Ok(item) => Ok(Some((line, Ok(item)))),
            Err(IonParseError::File(error)) => Err(error),
            Err(IonParseError::Item(why)) => {
                self.recover(line)?;
                Ok(Some((line, Err(why.to_owned()))))
            }
        }
    }
}

impl IonItemParser {
    pub(crate) fn new(text: LookaheadReader) -> IonItemParser {
        IonItemParser(text)
    }

    fn item(&mut self) -> Result<Item, IonParseError> {
        // Allow two more nesting levels, for the outer struct and its `Item` field.
        if let AttributeValue::M(mut line) = self.value(NESTING_MAX + 2)?
            && let Some(AttributeValue::M(item)) = line.remove("Item")
        {
            return Ok(item);
        }
        Err(IonParseError::Item(
            "A value must be a struct with the field Item",
        ))
    }

    /// Resumes parsing after a malformed item that began on `line`: at the next line, or at the next item of the current line.
    fn recover(&mut self, line: u64) -> io::Result<()> {
        if self.0.rewind(line) {
            return Ok(());
        }
        let mut behind_struct = self.0.passed().trim_ascii_end().ends_with(b"}");
        while !self.0.passed().ends_with(b"\n") {
            let rest = self.0.rest()?;
            let begins = |start: &&str| rest.starts_with(start.as_bytes());
            if behind_struct && ["{Item", "{ Item", "$ion_1_0"].iter().any(begins) {
                break;
            }
            match self.0.byte()? {
                None => break,
                Some(byte) if byte.is_ascii_whitespace() => {}
                Some(byte) => behind_struct = byte == b'}',
            }
        }
        Ok(())
    }

    /// The next byte that is neither space nor a comment.
    fn peek(&mut self) -> io::Result<Option<u8>> {
        loop {
            let next = self.0.pass_space()?;
            if self.take_here("//")? {
                while self.0.byte()?.is_some_and(|byte| byte != b'\n') {}
            } else if self.take_here("/*")? {
                while !self.take_here("*/")? && self.0.byte()?.is_some() {}
            } else {
                return Ok(next);
            }
        }
    }

    fn take(&mut self, token: &str) -> io::Result<bool> {
        self.peek()?;
        self.take_here(token)
    }

    fn take_here(&mut self, token: &str) -> io::Result<bool> {
        let is_next = self.0.rest()?.starts_with(token.as_bytes());
        self.0.pass(if is_next { token.len() } else { 0 });
        Ok(is_next)
    }

    /// The letters, digits and `marks` that come next.
    fn word(&mut self, marks: &[u8]) -> io::Result<String> {
        let bytes = self
            .0
            .rest()?
            .iter()
            .take_while(|byte| byte.is_ascii_alphanumeric() || marks.contains(byte));
        let word: String = bytes.map(|byte| char::from(*byte)).collect();
        self.0.pass(word.len());
        Ok(word)
    }

    fn value(&mut self, levels: usize) -> Result<AttributeValue, IonParseError> {
        let levels = levels.checked_sub(1).ok_or(IonParseError::Item(
            "Nesting Levels have exceeded supported limits",
        ))?;
        if self.take("{{")? {
            return self.blob();
        }
        if self.take("{")? {
            let fields =
                self.sequence("}", |from| Ok((from.field_name()?, from.value(levels)?)))?;
            let count = fields.len();
            let fields = Item::from_iter(fields);
            return (fields.len() == count)
                .then_some(AttributeValue::M(fields))
                .ok_or(IonParseError::Item("A struct has a field twice"));
        }
        if self.take("[")? {
            return self
                .sequence("]", |from| from.value(levels))
                .map(AttributeValue::L);
        }
        if let Some(text) = self.string()? {
            return Ok(AttributeValue::S(text));
        }
        let word = if self.take("'")? {
            // A quoted Ion symbol such as 'true' or '5' is neither a Boolean nor a number.
            Some(self.quoted("'")?)
                .filter(|symbol| symbol.starts_with('$'))
                .unwrap_or_default()
        } else {
            self.word(b"$_.+-")?
        };
        match word.as_str() {
            "true" | "false" => Ok(AttributeValue::Bool(word == "true")),
            _ if word.split('.').next() == Some("null") => Ok(AttributeValue::Null),
            "$dynamodb_SS" => self
                .set(|of| {
                    if let AttributeValue::S(one) = of {
                        Some(one)
                    } else {
                        None
                    }
                })
                .map(AttributeValue::SS),
            "$dynamodb_NS" => self
                .set(|of| {
                    if let AttributeValue::N(one) = of {
                        Some(one)
                    } else {
                        None
                    }
                })
                .map(AttributeValue::NS),
            "$dynamodb_BS" => self
                .set(|of| {
                    if let AttributeValue::B(one) = of {
                        Some(one)
                    } else {
                        None
                    }
                })
                .map(AttributeValue::BS),
            _ => {
                let number = word.replace('_', "").replace(['d', 'D'], "e").parse();
                number.map(AttributeValue::N).map_err(|_| {
                    IonParseError::Item("A value has a type that DynamoDB does not support")
                })
            }
        }
    }

    fn sequence<T>(
        &mut self,
        end: &str,
        one: impl Fn(&mut IonItemParser) -> Result<T, IonParseError>,
    ) -> Result<Vec<T>, IonParseError> {
        let mut all = Vec::new();
        while !self.take(end)? {
            all.push(one(self)?);
            if !self.take(",")? && self.peek()? != end.bytes().next() {
                return Err(IonParseError::Item(
                    "A comma or a closing bracket is missing",
                ));
            }
        }
        Ok(all)
    }

    fn set<T: Ord>(
        &mut self,
        member: fn(AttributeValue) -> Option<T>,
    ) -> Result<BTreeSet<T>, IonParseError> {
        const BAD: &str = "A set must be a list of different values of its type, and not empty";
        if !(self.take("::")? && self.take("[")?) {
            return Err(IonParseError::Item(BAD));
        }
        let members = self.sequence("]", |from| match from.peek()? {
            // Refuse an annotated value inside a set. Sets do not count towards the nesting depth, so nested sets would recurse
            // without limit.
            Some(b'$' | b'\'') if !from.0.rest()?.starts_with(b"'''") => {
                Err(IonParseError::Item(BAD))
            }
            _ => member(from.value(1)?).ok_or(IonParseError::Item(BAD)),
        })?;
        let count = members.len();
        Some(BTreeSet::from_iter(members))
            .filter(|set| count > 0 && set.len() == count)
            .ok_or(IonParseError::Item(BAD))
    }

    fn field_name(&mut self) -> Result<String, IonParseError> {
        let name = match self.string()? {
            Some(name) => name,
            None if self.take("'")? => self.quoted("'")?,
            None => self.word(b"$_")?,
        };
        (!name.is_empty() && self.take(":")?)
            .then_some(name)
            .ok_or(IonParseError::Item("A field needs a name and a colon"))
    }

    fn blob(&mut self) -> Result<AttributeValue, IonParseError> {
        let mut text = String::new();
        loop {
            self.0.pass_space()?;
            match self.word(b"+/=")? {
                part if part.is_empty() => break,
                part => text += &part,
            }
        }
        let is_closed = self.take_here("}}")?;
        let bytes = STANDARD.decode(text).ok().filter(|_| is_closed);
        bytes
            .map(AttributeValue::B)
            .ok_or(IonParseError::Item("A blob is not base64"))
    }

    /// Parses the next string, if there is one. Adjacent long strings are concatenated.
    fn string(&mut self) -> Result<Option<String>, IonParseError> {
        if self.take("\"")? {
            return self.quoted("\"").map(Some);
        }
        let mut text: Option<String> = None;
        while self.take("'''")? {
            text.get_or_insert_default().push_str(&self.quoted("'''")?);
        }
        Ok(text)
    }

    fn quoted(&mut self, quote: &str) -> Result<String, IonParseError> {
        let mut bytes = Vec::new();
        while !self.take_here(quote)? {
            match self.0.byte()? {
                Some(b'\\') if self.take_here("\n")? || self.take_here("\r\n")? => {}
                Some(b'\\') => {
                    let escaped = self
                        .escaped()?
                        .ok_or(IonParseError::Item("A string has an unknown escape"))?;
                    bytes.extend(escaped.encode_utf8(&mut [0; 4]).bytes());
                }
                Some(byte) if byte != b'\n' || quote == "'''" => bytes.push(byte),
                _ => return Err(IonParseError::Item("A string is not terminated")),
            }
        }
        String::from_utf8(bytes).map_err(|_| IonParseError::Item("A string is not UTF-8"))
    }

    fn escaped(&mut self) -> io::Result<Option<char>> {
        const LETTERS: &[u8] = b"0abtnvfr\"'?/\\";
        const MEANT: &[u8] = b"\0\x07\x08\t\n\x0b\x0c\r\"'?/\\";
        let code = match self.0.byte()? {
            Some(b'x') => self.hexadecimal(2)?,
            Some(b'U') => self.hexadecimal(8)?,
            Some(b'u') => match self.hexadecimal(4)? {
                Some(high @ 0xd800..0xdc00) if self.take_here("\\u")? => {
                    let low = self
                        .hexadecimal(4)?
                        .filter(|low| (0xdc00..0xe000).contains(low));
                    low.map(|low| 0x1_0000 + ((high & 0x3ff) << 10) + (low & 0x3ff))
                }
                code => code,
            },
            letter => LETTERS
                .iter()
                .position(|known| Some(*known) == letter)
                .map(|at| MEANT[at].into()),
        };
        Ok(code.and_then(char::from_u32))
    }

    fn hexadecimal(&mut self, digits: usize) -> io::Result<Option<u32>> {
        let text = self
            .0
            .rest()?
            .get(..digits)
            .and_then(|text| str::from_utf8(text).ok());
        let code = text.and_then(|text| u32::from_str_radix(text, 16).ok());
        self.0.pass(digits);
        Ok(code)
    }
}
