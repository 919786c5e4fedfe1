//! Reads and validates request parameters in one step, for operations that report one violation at a time.

use quorate_base::UnixMillis;

use crate::api::constraints::table_name::check_table_name_at;
use crate::api::constraints::{
    BorrowedJsonValue, ConstraintViolations, JsonFields, ParameterPath, table_of,
};
use crate::api::context::RequestContext;
use crate::api::error::ApiError;

/// Validates one parameter against AWS's API model.
pub(crate) fn check(
    name: &str,
    rule: impl FnOnce(&mut ConstraintViolations, &ParameterPath<'_>),
) -> Result<(), ApiError> {
    let mut violations = ConstraintViolations::new();
    rule(&mut violations, &ParameterPath::of(name));
    violations.finish()
}

/// The value of a required parameter.
pub(crate) fn required<T>(name: &str, value: Option<T>) -> Result<T, ApiError> {
    check(name, |violations, at| {
        violations.required(at, value.as_ref())
    })?;
    Ok(value.expect("a missing member is a violation"))
}

/// Splits a table subresource's ARN, of the form `TABLE-ARN/KIND/ID`, into the table's name and the id.
pub(crate) fn split_subresource_arn<'t>(
    context: &RequestContext<'_>,
    arn: &'t str,
    kind: &str,
) -> Option<(&'t str, &'t str)> {
    let (table, last) = arn
        .rsplit_once(&format!("/{kind}/"))
        .filter(|_| arn.starts_with("arn:"))?;
    Some((table_of(context, table).ok()?, last))
}

impl<'j> JsonFields<'j> {
    /// Reads a required string.
    pub(crate) fn text(&self, name: &str) -> Result<&'j str, ApiError> {
        required(name, self.string(name)?)
    }

    /// Reads a string of bounded length.
    pub(crate) fn bounded(&self, name: &str, max: usize) -> Result<Option<String>, ApiError> {
        let text = self.string(name)?;
        check(name, |violations, at| {
            violations.length(at, text.unwrap_or_default(), 0, max)
        })?;
        Ok(text.map(str::to_owned))
    }

    /// Reads an enum value, which must be one of `words`.
    pub(crate) fn choice(&self, name: &str, words: &[&str]) -> Result<Option<&'j str>, ApiError> {
        let checked =
            |word| check(name, |violations, at| violations.one_of(at, word, words)).map(|()| word);
        self.string(name)?.map(checked).transpose()
    }

    /// Reads a numeric request parameter, which must be from 1 to `max`. The default is `max`.
    pub(crate) fn count(&self, name: &str, max: usize) -> Result<usize, ApiError> {
        let Some(count) = self.integer(name)? else {
            return Ok(max);
        };
        check(name, |violations, at| {
            violations.at_least(at, count, 1);
            violations.at_most(at, count, i64::try_from(max).unwrap_or(i64::MAX));
        })?;
        Ok(usize::try_from(count).unwrap_or(max))
    }

    /// The name of a table, which may be given as its ARN.
    pub(crate) fn table(
        &self,
        context: &RequestContext<'_>,
        name: &str,
    ) -> Result<Option<&'j str>, ApiError> {
        let Some(text) = self.string(name)? else {
            return Ok(None);
        };
        check(name, |violations, at| {
            check_table_name_at(violations, at, Some(text))
        })?;
        table_of(context, text).map(Some)
    }

    /// A time, which is sent in seconds since 1970.
    pub(crate) fn time(&self, name: &str) -> Result<Option<UnixMillis>, ApiError> {
        if let Some(BorrowedJsonValue::Decimal(seconds)) = self.get(name) {
            // A float-to-integer cast saturates, so an out-of-range timestamp is clamped.
            return Ok(Some(UnixMillis((seconds * 1e6).round() as u64 / 1_000)));
        }
        Ok(self
            .long(name)?
            .map(|seconds| UnixMillis(u64::try_from(seconds).unwrap_or(0).saturating_mul(1_000))))
    }
}
