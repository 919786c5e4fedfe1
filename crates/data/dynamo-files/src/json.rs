//! DynamoDB JSON: `{"Item":{…}}` on each line, indented over several, or one behind the other.

use std::io;

use serde::Deserialize;

use quorate_dynamo_lang::Item;
use quorate_dynamo_lang::json::{AttributeValueJsonError, WireItem, write_item};

use crate::input::{ItemParseResult, ItemParser, LookaheadReader};

pub(crate) fn write_line(members: &[(&str, Item)], out: &mut Vec<u8>) {
    out.push(b'{');
    for (at, (name, item)) in members.iter().enumerate() {
        out.extend(format!("{}\"{name}\":", if at == 0 { "" } else { "," }).bytes());
        write_item(item, out);
    }
    out.extend(b"}\n");
}

#[derive(Deserialize)]
#[serde(expecting = "an object with the field Item")]
struct JsonItemLine {
    #[serde(rename = "Item")]
    item: WireItem,
}

pub(crate) struct JsonItemParser(LookaheadReader);

impl JsonItemParser {
    pub(crate) fn new(text: LookaheadReader) -> JsonItemParser {
        JsonItemParser(text)
    }

    /// Reads the text of the next JSON object. If the object is incomplete, reads up to where the next item seems to begin.
    fn next_object_text(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut depth = 0_usize;
        let mut in_string = false;
        let mut is_escaped = false;
        let mut wants_value = false;
        loop {
            let rest = self.0.rest()?;
            let Some(&byte) = rest.first() else {
                return Ok(bytes);
            };
            let begins_next = match bytes.last() {
                None => false,
                Some(b'\n') => byte == b'{' || in_string || depth == 0,
                Some(_) => (in_string || !wants_value) && rest.starts_with(br#"{"Item""#),
            };
            if begins_next {
                return Ok(bytes);
            }
            // Fast path: skip ordinary string bytes, which make up most of a file and do not change the scanner's state.
            let is_plain = |byte: &&u8| !matches!(byte, b'"' | b'\\' | b'{' | b'\n');
            if in_string && !is_escaped && is_plain(&&byte) {
                let plain = rest.iter().take_while(is_plain).count();
                bytes.extend_from_slice(&rest[..plain]);
                self.0.pass(plain);
                continue;
            }
            bytes.push(byte);
            self.0.pass(1);
            match byte {
                _ if is_escaped => is_escaped = false,
                b'\\' if in_string => is_escaped = true,
                b'"' => in_string = !in_string,
                _ if in_string => {}
                b'{' => depth += 1,
                b'}' if depth == 1 => return Ok(bytes),
                b'}' => depth = depth.saturating_sub(1),
                _ => {}
            }
            if !byte.is_ascii_whitespace() {
                wants_value = depth > 0 && matches!(byte, b':' | b'[' | b',');
            }
        }
    }
}

impl ItemParser for JsonItemParser {
    fn next(&mut self) -> io::Result<Option<ItemParseResult>> {
        if self.0.pass_space()?.is_none() {
            return Ok(None);
        }
        let line = self.0.line;
        let read = serde_json::from_slice::<JsonItemLine>(&self.next_object_text()?);
        Ok(Some((
            line,
            read.map(|line| line.item.0)
                .map_err(|error| AttributeValueJsonError::from(error).to_string()),
        )))
    }
}
