//! DynamoDB JSON: `{"Item":{…}}` on each line, or indented over several.

use std::io;

use serde::Deserialize;

use quorate_dynamo_lang::Item;
use quorate_dynamo_lang::json::{JsonError, WireItem, write_item};

use crate::input::{Found, Items, Text};

pub(crate) fn write_line(members: &[(&str, Item)], out: &mut Vec<u8>) {
    out.push(b'{');
    for (at, (name, item)) in members.iter().enumerate() {
        out.extend(format!("{}\"{name}\":", if at == 0 { "" } else { "," }).bytes());
        write_item(item, out);
    }
    out.extend(b"}\n");
}

#[derive(Deserialize)]
#[serde(expecting = "an object with the member Item")]
struct Line {
    #[serde(rename = "Item")]
    item: WireItem,
}

pub(crate) struct Objects(Text);

impl Objects {
    pub(crate) fn new(text: Text) -> Objects {
        Objects(text)
    }
}

impl Items for Objects {
    fn next(&mut self) -> io::Result<Option<Found>> {
        let text = &mut self.0;
        if text.pass_space()?.is_none() {
            return Ok(None);
        }
        let (line, mut bytes) = (text.line, text.rest()?.to_vec());
        text.pass(usize::MAX);
        let mut read = serde_json::from_slice::<Line>(&bytes);
        if read.as_ref().is_err_and(serde_json::Error::is_eof) {
            // The next item begins in the first column.
            while !matches!(text.rest()?.first(), None | Some(b'{')) {
                bytes.extend(text.rest()?);
                text.pass(usize::MAX);
            }
            read = serde_json::from_slice(&bytes);
        }
        Ok(Some((
            line,
            read.map(|line| line.item.0)
                .map_err(|error| JsonError::from(error).to_string()),
        )))
    }
}
