//! The Query protocol's requests: form-encoded parameters with dots for structure.
//!
//! Owns how bytes become named parameters, and how lists and structures are spelled in names. Must not
//! know any action or parameter by name. Bytes from outside give errors, never panics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use http::StatusCode;
use quorate_base::RegionName;

/// How many parameters one request may carry.
pub const PARAMETERS_MAX: usize = 4_096;
/// How long a parameter's name may be, in bytes.
pub const NAME_BYTES_MAX: usize = 512;
/// How long a parameter's value may be, in bytes.
pub const VALUE_BYTES_MAX: usize = 65_536;

/// The name of a list's items in `Name.member.1`, which generic clients use for every list parameter.
const ITEM_GENERIC: &str = "member";

/// Why a request's parameters cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryParseError {
    /// The request is not valid form encoding.
    #[error("The query string is malformed: {0}")]
    Malformed(&'static str),
    /// A name is given more than once.
    #[error("The query string is malformed: the parameter {0} is given more than once")]
    Repeated(String),
    /// The request names no action.
    #[error("The request must contain the parameter Action")]
    MissingAction,
    /// The request is signed for a region that this gateway does not serve.
    #[error(
        "Credential should be scoped to a valid region: {requested} is not served here, {served} is."
    )]
    RegionNotServed {
        /// The credential scope's region.
        requested: RegionName,
        /// The names of the regions that this gateway serves.
        served: String,
    },
    /// The request has too many parameters, or one that is too long.
    #[error("The request is too large: {0}")]
    TooLarge(String),
    /// The request lacks a parameter that its action requires.
    #[error("The request must contain the parameter {0}")]
    Missing(String),
    /// A parameter is not of its type.
    #[error("Invalid value '{value}' for {name}: {expected}")]
    Invalid {
        /// The name of the request parameter with the invalid value.
        name: String,
        /// The value that was given.
        value: String,
        /// The rule that the value breaks.
        expected: &'static str,
    },
}

impl QueryParseError {
    /// AWS's code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            QueryParseError::Malformed(_)
            | QueryParseError::Repeated(_)
            | QueryParseError::TooLarge(_) => "MalformedQueryString",
            QueryParseError::MissingAction => "MissingAction",
            QueryParseError::RegionNotServed { .. } => "SignatureDoesNotMatch",
            QueryParseError::Missing(_) => "MissingParameter",
            QueryParseError::Invalid { .. } => "InvalidParameterValue",
        }
    }

    /// The HTTP status.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            QueryParseError::RegionNotServed { .. } => StatusCode::FORBIDDEN,
            _ => StatusCode::BAD_REQUEST,
        }
    }
}

/// All form-encoded parameters of one Query protocol request, ordered by name.
#[derive(Debug, Clone, Default)]
pub struct QueryForm {
    values: BTreeMap<String, ReadTrackedFormValue>,
}

/// A request parameter's value, with a flag that records whether a handler read it. Clones share the flag.
#[derive(Debug, Clone)]
struct ReadTrackedFormValue {
    text: String,
    is_read: Arc<AtomicBool>,
}

impl ReadTrackedFormValue {
    fn new(text: String) -> ReadTrackedFormValue {
        let is_read = Arc::default();
        ReadTrackedFormValue { text, is_read }
    }

    fn read(&self) -> &str {
        self.is_read.store(true, Ordering::Relaxed);
        &self.text
    }
}

impl QueryForm {
    /// Reads the parameters of a request: those of the target's query string and those of the body.
    ///
    /// # Errors
    /// `Malformed`, `Repeated` or `TooLarge`.
    pub fn of_request(target: &str, body: &[u8]) -> Result<QueryForm, QueryParseError> {
        let mut form = QueryForm::default();
        if let Some((_, query)) = target.split_once('?') {
            form.read(query.as_bytes())?;
        }
        form.read(body)?;
        Ok(form)
    }

    /// Reads one form-encoded text.
    ///
    /// # Errors
    /// `Malformed`, `Repeated` or `TooLarge`.
    pub fn parse(text: &[u8]) -> Result<QueryForm, QueryParseError> {
        let mut form = QueryForm::default();
        form.read(text)?;
        Ok(form)
    }

    /// Converts the values of these parameters to lower case. For a list, that is each of its items.
    #[must_use]
    pub fn with_lower_case(mut self, parameters: &[&str]) -> QueryForm {
        for (name, value) in &mut self.values {
            let parameter = name.split_once('.').map_or(name.as_str(), |(list, _)| list);
            if parameters.contains(&parameter) {
                value.text.make_ascii_lowercase();
            }
        }
        self
    }

    /// The request's top-level parameters, for an action's handler to read.
    #[must_use]
    pub fn root(&self) -> QueryParams<'_> {
        QueryParams {
            form: self,
            prefix: String::new(),
        }
    }

    /// All names with their values.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values
            .iter()
            .map(|(name, value)| (name.as_str(), value.text.as_str()))
    }

    /// The names of the request parameters that have a non-empty value, but that no handler has read.
    pub fn unread(&self) -> impl Iterator<Item = &str> {
        let is_unread = |value: &ReadTrackedFormValue| {
            !value.text.is_empty() && !value.is_read.load(Ordering::Relaxed)
        };
        let unread = self
            .values
            .iter()
            .filter(move |(_, value)| is_unread(value));
        unread.map(|(name, _)| name.as_str())
    }

    fn read(&mut self, text: &[u8]) -> Result<(), QueryParseError> {
        let text = text.trim_ascii();
        for pair in text.split(|b| *b == b'&').filter(|pair| !pair.is_empty()) {
            if self.values.len() >= PARAMETERS_MAX {
                return Err(QueryParseError::TooLarge(format!(
                    "more than {PARAMETERS_MAX} parameters"
                )));
            }
            let split = pair.iter().position(|b| *b == b'=').unwrap_or(pair.len());
            let value = pair.get(split + 1..).unwrap_or_default();
            let name = decode(&pair[..split], NAME_BYTES_MAX)?;
            let value = decode(value, VALUE_BYTES_MAX)?;
            if name.is_empty() {
                return Err(QueryParseError::Malformed("a parameter has no name"));
            }
            if self.values.contains_key(&name) {
                return Err(QueryParseError::Repeated(name));
            }
            self.values.insert(name, ReadTrackedFormValue::new(value));
        }
        Ok(())
    }
}

/// A request's parameters, or one structure among them.
#[derive(Debug, Clone)]
pub struct QueryParams<'a> {
    form: &'a QueryForm,
    prefix: String,
}

impl<'a> QueryParams<'a> {
    /// A request parameter's value as it was given, even if it is empty.
    #[must_use]
    pub fn raw(&self, name: &str) -> Option<&'a str> {
        self.form
            .values
            .get(&self.full(name))
            .map(ReadTrackedFormValue::read)
    }

    /// A string parameter's value; none if it is absent or empty.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<&'a str> {
        self.raw(name).filter(|value| !value.is_empty())
    }

    /// A text, or `default` where it is not given.
    #[must_use]
    pub fn text_or(&self, name: &str, default: &'a str) -> &'a str {
        self.text(name).unwrap_or(default)
    }

    /// Whether a filter parameter of a listing matches this value: it is absent, or equal to it.
    #[must_use]
    pub fn admits(&self, name: &str, value: &str) -> bool {
        self.text(name).is_none_or(|requested| requested == value)
    }

    /// A string parameter's value, or an error if it is missing.
    ///
    /// # Errors
    /// `Missing`.
    pub fn required(&self, name: &str) -> Result<&'a str, QueryParseError> {
        self.text(name)
            .ok_or_else(|| QueryParseError::Missing(self.full(name)))
    }

    /// Parses an optional integer parameter.
    ///
    /// # Errors
    /// `Invalid` when it is not a number, or does not fit 64 bits.
    pub fn integer(&self, name: &str) -> Result<Option<i64>, QueryParseError> {
        let read = |value: &str| {
            value
                .parse()
                .map_err(|_| self.invalid(name, value, "must be an integer"))
        };
        self.text(name).map(read).transpose()
    }

    /// `true` or `false`.
    ///
    /// # Errors
    /// `Invalid` when the value is neither true nor false.
    pub fn boolean(&self, name: &str) -> Result<Option<bool>, QueryParseError> {
        let read = |value: &str| match value {
            "true" | "True" | "TRUE" | "1" => Ok(true),
            "false" | "False" | "FALSE" | "0" => Ok(false),
            _ => Err(self.invalid(name, value, "must be true or false")),
        };
        self.text(name).map(read).transpose()
    }

    /// Parses a Boolean parameter, which defaults to false.
    ///
    /// # Errors
    /// As [`QueryParams::boolean`].
    pub fn flag(&self, name: &str) -> Result<bool, QueryParseError> {
        Ok(self.boolean(name)?.unwrap_or(false))
    }

    /// The values of a list parameter, as [`QueryParams::texts`] reads them; empty if the parameter is absent.
    #[must_use]
    pub fn list(&self, name: &str, item: &str) -> Vec<&'a str> {
        self.texts(name, item).unwrap_or_default()
    }

    /// A list of texts, spelled `Name.N`, `Name.member.N` or `Name.ITEM.N`, in the order of their numbers.
    /// None when no such list is given; a list given as an empty `Name` is empty.
    #[must_use]
    pub fn texts(&self, name: &str, item: &str) -> Option<Vec<&'a str>> {
        let found = self.structures(name, item);
        if found.is_empty() {
            return self.raw(name).map(|_| Vec::new());
        }
        Some(found.iter().filter_map(|params| params.raw("")).collect())
    }

    /// Every value of a parameter of any type: its own, and those of its items and fields. Empty values are left out.
    #[must_use]
    pub fn leaves(&self, name: &str) -> Vec<&'a str> {
        let below = format!("{}.", self.full(name));
        let inner = self.form.values.range(below.clone()..);
        let inner = inner.take_while(|(name, _)| name.starts_with(&below));
        let all = self
            .raw(name)
            .into_iter()
            .chain(inner.map(|(_, value)| value.read()));
        all.filter(|value| !value.is_empty()).collect()
    }

    /// A list of structures, spelled as for `texts` with the fields after the number: `Tags.Tag.1.Key`.
    #[must_use]
    pub fn structures(&self, name: &str, item: &str) -> Vec<QueryParams<'a>> {
        let list = format!("{}.", self.full(name));
        let mut found = BTreeMap::new();
        let names = self
            .form
            .values
            .range(list.clone()..)
            .map(|(name, _)| name)
            .take_while(|name| name.starts_with(&list));
        for full in names {
            let rest = &full[list.len()..];
            let (word, rest) = match rest.split_once('.') {
                Some((word, rest)) if word == item || word == ITEM_GENERIC => (Some(word), rest),
                _ => (None, rest),
            };
            let number = rest.split('.').next().unwrap_or_default();
            if let Ok(index) = number.parse::<u32>() {
                let word = word.map(|w| format!("{w}.")).unwrap_or_default();
                found
                    .entry(index)
                    .or_insert_with(|| format!("{list}{word}{number}"));
            }
        }
        let form = self.form;
        found
            .into_values()
            .map(|prefix| QueryParams { form, prefix })
            .collect()
    }

    /// Copies the request's parameters, renames some, and adds those in `more`. `word` is given each name's part before the first
    /// dot, and returns its replacement, if any.
    #[must_use]
    pub fn with_renamed<'w>(
        &self,
        word: impl Fn(&str) -> Option<&'w str>,
        more: &[(&str, &str)],
    ) -> QueryForm {
        let renamed = |name: &String| {
            let (first, rest) = name.split_at(name.find('.').unwrap_or(name.len()));
            word(first).map_or_else(|| name.clone(), |other| format!("{other}{rest}"))
        };
        let given = self.form.values.iter();
        let mut values: BTreeMap<String, ReadTrackedFormValue> = given
            .map(|(name, value)| (renamed(name), value.clone()))
            .collect();
        let more = more.iter();
        values.extend(more.map(|(name, value)| {
            (
                (*name).to_owned(),
                ReadTrackedFormValue::new((*value).to_owned()),
            )
        }));
        QueryForm { values }
    }

    fn full(&self, name: &str) -> String {
        match (self.prefix.as_str(), name) {
            ("", name) => name.to_owned(),
            (prefix, "") => prefix.to_owned(),
            (prefix, name) => format!("{prefix}.{name}"),
        }
    }

    fn invalid(&self, name: &str, value: &str, expected: &'static str) -> QueryParseError {
        QueryParseError::Invalid {
            name: self.full(name),
            value: value.chars().take(64).collect(),
            expected,
        }
    }
}

/// Undoes form encoding: `+` is a space, `%XX` a byte, and the whole must be UTF-8.
fn decode(text: &[u8], bytes_max: usize) -> Result<String, QueryParseError> {
    let mut bytes = Vec::with_capacity(text.len().min(bytes_max));
    let mut rest = text.iter();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'+' => b' ',
            b'%' => {
                let mut digit = || rest.next().and_then(|d| char::from(*d).to_digit(16));
                let pair = digit().zip(digit());
                let (high, low) =
                    pair.ok_or(QueryParseError::Malformed("an incomplete %-escape"))?;
                u8::try_from(high * 16 + low).expect("two hexadecimal digits make a byte")
            }
            other => *other,
        });
        if bytes.len() > bytes_max {
            return Err(QueryParseError::TooLarge(format!(
                "a name or value of more than {bytes_max} bytes"
            )));
        }
    }
    String::from_utf8(bytes).map_err(|_| QueryParseError::Malformed("text that is not UTF-8"))
}

#[cfg(test)]
mod tests;
