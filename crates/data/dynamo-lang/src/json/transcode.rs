//! Writes an encoded item as JSON in one pass over its bytes.

use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use crate::encoded_item::{EncodedItem, ItemDecodeError};
use crate::number::Number;

/// The start of an encoded `AttributeValue`, whose variants it has in the same order: a whole scalar, or the number of elements
/// that follow.
#[derive(Deserialize)]
enum EncodedValueHead<'a> {
    S(&'a str),
    N(Number),
    B(&'a [u8]),
    SS(usize),
    NS(usize),
    BS(usize),
    Bool(bool),
    Null,
    L(usize),
    M(usize),
}

/// Appends the JSON that [`write_item`](super::write_item) gives for the decoded item.
///
/// # Errors
/// When the bytes are not an item. `out` then ends with incomplete JSON.
pub fn write_encoded_item(item: &EncodedItem, out: &mut Vec<u8>) -> Result<(), ItemDecodeError> {
    let mut transcoder = ItemTranscoder { rest: &item.0, out };
    let count = transcoder.take()?;
    transcoder.map(count)?;
    transcoder.rest.is_empty().ok_or(ItemDecodeError)
}

struct ItemTranscoder<'a> {
    rest: &'a [u8],
    out: &'a mut Vec<u8>,
}

impl<'a> ItemTranscoder<'a> {
    fn take<T: Deserialize<'a>>(&mut self) -> Result<T, ItemDecodeError> {
        let (taken, rest) = postcard::take_from_bytes(self.rest).map_err(|_| ItemDecodeError)?;
        self.rest = rest;
        Ok(taken)
    }

    fn value(&mut self) -> Result<(), ItemDecodeError> {
        match self.take()? {
            EncodedValueHead::S(text) => self.raw(r#"{"S":"#).string(text),
            EncodedValueHead::N(number) => self.raw(r#"{"N":"#).number(number),
            EncodedValueHead::B(bytes) => self.raw(r#"{"B":"#).binary(bytes),
            EncodedValueHead::SS(count) => self.raw(r#"{"SS":"#).set(count, Self::string)?,
            EncodedValueHead::NS(count) => self.raw(r#"{"NS":"#).set(count, Self::number)?,
            EncodedValueHead::BS(count) => self.raw(r#"{"BS":"#).set(count, Self::binary)?,
            EncodedValueHead::Bool(true) => self.out.extend(br#"{"BOOL":true"#),
            EncodedValueHead::Bool(false) => self.out.extend(br#"{"BOOL":false"#),
            EncodedValueHead::Null => self.out.extend(br#"{"NULL":true"#),
            EncodedValueHead::L(count) => self.raw(r#"{"L":"#).each(*b"[]", count, Self::value)?,
            EncodedValueHead::M(count) => self.raw(r#"{"M":"#).map(count)?,
        }
        self.out.push(b'}');
        Ok(())
    }

    fn map(&mut self, count: usize) -> Result<(), ItemDecodeError> {
        self.each(*b"{}", count, |this| {
            let name = this.take()?;
            this.string(name);
            this.raw(":").value()
        })
    }

    fn set<T: Deserialize<'a>>(
        &mut self,
        count: usize,
        write: fn(&mut Self, T),
    ) -> Result<(), ItemDecodeError> {
        self.each(*b"[]", count, |this| {
            this.take().map(|member| write(this, member))
        })
    }

    fn each(
        &mut self,
        [open, close]: [u8; 2],
        count: usize,
        element: impl Fn(&mut Self) -> Result<(), ItemDecodeError>,
    ) -> Result<(), ItemDecodeError> {
        self.out.push(open);
        for index in 0..count {
            if index > 0 {
                self.out.push(b',');
            }
            element(self)?;
        }
        self.out.push(close);
        Ok(())
    }

    fn raw(&mut self, json: &str) -> &mut Self {
        self.out.extend_from_slice(json.as_bytes());
        self
    }

    fn string(&mut self, text: &str) {
        // serde_json looks at one byte at a time. This loop has no early exit, so the compiler vectorizes it.
        let needs_escapes = text.bytes().fold(false, |found, byte| {
            found | (byte < b' ') | (byte == b'"') | (byte == b'\\')
        });
        if needs_escapes {
            serde_json::to_writer(&mut *self.out, text).expect("memory takes every string");
        } else {
            self.raw("\"").raw(text).raw("\"");
        }
    }

    fn number(&mut self, number: Number) {
        write!(self.out, "\"{number}\"").expect("memory takes every number");
    }

    fn binary(&mut self, bytes: &[u8]) {
        self.raw("\"").raw(&STANDARD.encode(bytes)).raw("\"");
    }
}
