//! `Filters`: names with values, of which an item must match one for each name.

use quorate_wire::query::QueryParams;

use crate::{Result, invalid, refused};

/// The filters of a request.
pub(crate) struct DescribeFilters(Vec<(String, Vec<String>)>);

impl DescribeFilters {
    /// Reads the filters and refuses names that the action does not know.
    pub(crate) fn read(params: &QueryParams<'_>, known: &[&str]) -> Result<DescribeFilters> {
        let mut filters = Vec::new();
        for filter in params.structures("Filters", "Filter") {
            let name = filter.required("Name")?;
            if !known.contains(&name) {
                return invalid(format!("Unrecognized filter name: {name}"));
            }
            let values = filter.list("Values", "Value");
            if values.is_empty() {
                return refused(format!("Filter {name} must have at least one value"));
            }
            filters.push((
                name.to_owned(),
                values.into_iter().map(str::to_owned).collect(),
            ));
        }
        Ok(DescribeFilters(filters))
    }

    /// The values of the filters with this name.
    pub(crate) fn values<'f>(&'f self, name: &'f str) -> impl Iterator<Item = &'f str> {
        let named = self.0.iter().filter(move |(it, _)| it == name);
        named.flat_map(|(_, values)| values).map(String::as_str)
    }

    /// Whether a described resource passes all of the request's `Filters`. `matches(name, value)` says whether the resource has
    /// that value for that filter.
    pub(crate) fn pass(&self, matches: impl Fn(&str, &str) -> bool) -> bool {
        self.0
            .iter()
            .all(|(name, values)| values.iter().any(|value| matches(name, value)))
    }
}
