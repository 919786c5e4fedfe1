//! The words of a logged statement: enough of SQL's lexical rules to tell keywords from names, texts and comments.

/// Iterates over a statement's tokens: lower-cased words and punctuation. A quoted token begins with a backtick, and has no
/// closing one.
pub(crate) struct Words<'a>(&'a [u8]);

impl Words<'_> {
    pub(crate) fn of(statement: &[u8]) -> Words<'_> {
        Words(statement)
    }

    /// The tokens, each with the position of its end in the statement.
    pub(crate) fn with_ends(statement: &[u8]) -> Vec<(String, usize)> {
        let mut words = Words(statement);
        Vec::from_iter(std::iter::from_fn(|| {
            Some((words.next()?, statement.len() - words.0.len()))
        }))
    }

    fn pass(&mut self, end: &[u8]) {
        let found = memchr::memmem::find(self.0, end);
        self.0 = &self.0[found.map_or(self.0.len(), |at| at + end.len())..];
    }

    fn quoted(&mut self, quote: u8) -> String {
        let mut text = vec![b'`'];
        while let Some(&byte) = self.0.split_off_first() {
            let is_doubled = byte == quote && self.0.first() == Some(&quote);
            if is_doubled || (byte == b'\\' && quote != b'`') {
                text.extend(self.0.split_off_first());
            } else if byte == quote {
                break;
            } else {
                text.push(byte);
            }
        }
        String::from_utf8_lossy(&text).to_lowercase()
    }
}

impl Iterator for Words<'_> {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let is_of_word =
            |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..);
        loop {
            let length = self.0.iter().take_while(is_of_word).count();
            if length > 0 {
                let word = self.0.split_off(..length)?;
                return Some(String::from_utf8_lossy(word).to_lowercase());
            }
            match (*self.0.split_off_first()?, self.0) {
                // Executable comments, as dumps use them, are tokenized as SQL after their version number.
                (b'/', [b'*', b'!', ..] | [b'*', b'M', b'!', ..]) => {
                    self.pass(b"!");
                    let digits = self
                        .0
                        .iter()
                        .take_while(|byte| byte.is_ascii_digit())
                        .count();
                    self.0 = &self.0[digits..];
                }
                (b'*', [b'/', ..]) => self.pass(b"/"),
                (b'/', [b'*', ..]) => self.pass(b"*/"),
                (b'#', _) | (b'-', [b'-', b' ' | b'\t' | b'\r' | b'\n', ..]) => self.pass(b"\n"),
                (quote @ (b'\'' | b'"' | b'`'), _) => return Some(self.quoted(quote)),
                (sign, _) if sign.is_ascii_whitespace() => {}
                (sign, _) => return Some(char::from(sign).to_string()),
            }
        }
    }
}
