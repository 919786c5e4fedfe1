//! Pagination with `MaxRecords` and `Marker`.
//!
//! The pagination marker is the key of the last item returned, in an opaque form. So pages stay correct when items are added or
//! removed between two requests.

use crate::error::ParameterError;
use crate::query::QueryParams;
use crate::xml::XmlElement;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

const RECORDS_MIN: i64 = 20;
const RECORDS_MAX: i64 = 100;
const RESULTS_DEFAULT: i64 = 50;
const MARKER_CHARS_MAX: usize = 1_024;

/// The page that a request asks for: its size, and where it starts.
pub struct MarkerPageRequest {
    records_max: usize,
    after: Option<String>,
    marker_name: &'static str,
}

/// One page of a paginated API listing, with the marker of the next page.
pub struct ListingPage<T> {
    /// The items of the page.
    pub items: Vec<T>,
    marker: Option<String>,
    marker_name: &'static str,
}

impl MarkerPageRequest {
    /// Reads `MaxRecords` (20 to 100) and `Marker`.
    ///
    /// # Errors
    /// As `ParameterError`.
    pub fn read(params: &QueryParams<'_>) -> Result<MarkerPageRequest, ParameterError> {
        MarkerPageRequest::read_within(params, RECORDS_MAX)
    }

    /// As `read`, for actions whose pages may be larger or smaller than usual.
    ///
    /// # Errors
    /// As `ParameterError`.
    pub fn read_within(
        params: &QueryParams<'_>,
        max: i64,
    ) -> Result<MarkerPageRequest, ParameterError> {
        let requested = params
            .integer("MaxRecords")?
            .unwrap_or(max.min(RECORDS_MAX));
        if !(RECORDS_MIN..=max).contains(&requested) {
            return Err(ParameterError::Invalid(format!(
                "Invalid value {requested} for MaxRecords. Must be between {RECORDS_MIN} and {max}"
            )));
        }
        Ok(MarkerPageRequest {
            records_max: usize::try_from(requested).expect("checked to be positive and small"),
            after: read_marker(params, "Marker")?,
            marker_name: "Marker",
        })
    }

    /// Reads `MaxResults` and `NextToken`, as newer actions call them.
    ///
    /// # Errors
    /// As `ParameterError`.
    pub fn read_token(params: &QueryParams<'_>) -> Result<MarkerPageRequest, ParameterError> {
        let requested = params.integer("MaxResults")?.unwrap_or(RESULTS_DEFAULT);
        let invalid = || {
            ParameterError::Invalid(format!(
                "Invalid value {requested} for MaxResults. Must be at least 1."
            ))
        };
        Ok(MarkerPageRequest {
            records_max: usize::try_from(requested)
                .ok()
                .filter(|max| *max > 0)
                .ok_or_else(invalid)?,
            after: read_marker(params, "NextToken")?,
            marker_name: "NextToken",
        })
    }

    /// Cuts the page out of all items. `key` gives each item's key; pages go in the order of the keys.
    #[must_use]
    pub fn cut<T>(&self, mut items: Vec<T>, key: impl Fn(&T) -> String) -> ListingPage<T> {
        items.sort_by_key(|item| key(item));
        if let Some(after) = &self.after {
            items.retain(|item| key(item) > *after);
        }
        let more = items.len() > self.records_max;
        items.truncate(self.records_max);
        let marker = items.last().filter(|_| more).map(&key);
        ListingPage {
            marker: marker.map(|key| URL_SAFE_NO_PAD.encode(key)),
            marker_name: self.marker_name,
            items,
        }
    }
}

impl<T> ListingPage<T> {
    /// The page as a list element, with the marker of the next page where there is one.
    #[must_use]
    pub fn into_result(
        self,
        list: &'static str,
        make: impl FnMut(T) -> XmlElement,
    ) -> Vec<XmlElement> {
        let marker = self
            .marker
            .map(|marker| XmlElement::text(self.marker_name, marker));
        let mut result = vec![XmlElement::list(list, self.items, make)];
        result.extend(marker);
        result
    }
}

fn read_marker(params: &QueryParams<'_>, name: &str) -> Result<Option<String>, ParameterError> {
    let Some(text) = params.text(name) else {
        return Ok(None);
    };
    let invalid = || ParameterError::Invalid(format!("The request has an invalid {name}."));
    if text.len() > MARKER_CHARS_MAX {
        return Err(invalid());
    }
    let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| invalid())?;
    String::from_utf8(bytes).map(Some).map_err(|_| invalid())
}

#[cfg(test)]
mod tests {
    use crate::query::QueryForm;

    use super::*;

    fn request(text: &str) -> Result<MarkerPageRequest, ParameterError> {
        MarkerPageRequest::read(&QueryForm::parse(text.as_bytes()).unwrap().root())
    }

    #[test]
    fn pages_follow_each_other_without_gaps() {
        let all: Vec<u32> = (0..45).collect();
        let key = |n: &u32| format!("{n:04}");
        let mut seen = Vec::new();
        let mut next = String::from("MaxRecords=20");
        for _ in 0..3 {
            let page = request(&next).unwrap().cut(all.clone(), key);
            next = format!("MaxRecords=20&Marker={}", page.marker.unwrap_or_default());
            seen.extend(page.items);
        }
        assert_eq!(seen, all);
        assert!(next.ends_with("Marker="));
    }

    #[test]
    fn page_sizes_and_markers_are_checked() {
        for text in [
            "MaxRecords=19",
            "MaxRecords=101",
            "MaxRecords=x",
            "Marker=%25",
            "Marker=_w",
        ] {
            assert!(request(text).is_err(), "{text}");
        }
    }
}
