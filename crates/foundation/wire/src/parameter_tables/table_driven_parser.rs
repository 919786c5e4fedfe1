//! The table of request parameters for one kind of resource, and the parsing, validation and output that it drives.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use serde::Serialize;

use super::definition::{ParameterSupport, RequestParameterSpec, RequestParameterType};
use super::record_field_mapping::ParameterBackedRecord;
use crate::error::ParameterError;
use crate::query::QueryParams;
use crate::xml::XmlElement;

/// An action with its parameters, as the client sent them.
#[derive(Debug, Clone)]
pub struct QueryActionParams<'a> {
    /// The API action's name, as in `CreateDBInstance`.
    pub action: &'a str,
    /// The request's parameters.
    pub params: QueryParams<'a>,
}

/// One parameter of one action, for listings.
#[derive(Debug, Clone, Serialize)]
pub struct RequestParameterSupportRow {
    /// The kind of resource that the API action is about, as in `DB instances`.
    pub resource: &'static str,
    /// The API action's name.
    pub action: &'static str,
    /// The request parameter's name.
    pub member: &'static str,
    /// Whether Quorate acts on the request parameter, only stores it, or refuses it.
    pub fate: ParameterSupport,
    /// The only values that Quorate accepts for this request parameter, if it refuses all others.
    pub unless: &'static [&'static str],
    /// The advice in the error for a refused request parameter.
    pub remedy: Option<&'static str>,
}

/// A parameter's name, its definition, and the one-letter codes of the actions to which that definition applies.
type ActionParameterSpecEntry = (&'static str, &'static RequestParameterSpec, String);

/// The parameters of all actions on one kind of resource.
#[derive(Debug)]
pub struct RequestParameterTable {
    resource: &'static str,
    actions: &'static [(char, &'static str)],
    rows: &'static [&'static [RequestParameterSpec]],
    entries: OnceLock<Vec<ActionParameterSpecEntry>>,
}

impl RequestParameterTable {
    /// Defines the table of request parameters for one kind of resource. `resource` is a plural, as in `DB instances`.
    ///
    /// `actions` gives each API action a one-letter code, by which the parameter definitions in `rows` refer to it. If several rows
    /// define a parameter for one action, the first wins. So a table can reuse another's rows, and put its own differences before
    /// them.
    #[must_use]
    pub const fn new(
        resource: &'static str,
        actions: &'static [(char, &'static str)],
        rows: &'static [&'static [RequestParameterSpec]],
    ) -> RequestParameterTable {
        RequestParameterTable {
            resource,
            actions,
            rows,
            entries: OnceLock::new(),
        }
    }

    /// Whether the action is one of this table's.
    #[must_use]
    pub fn has(&self, action: &str) -> bool {
        self.actions.iter().any(|(_, name)| *name == action)
    }

    /// Rejects a request that sets unsupported parameters or values. Actions that belong to other tables are not checked.
    ///
    /// # Errors
    /// [`ParameterError::Refused`].
    pub fn check(&self, request: &QueryActionParams<'_>) -> Result<(), ParameterError> {
        for (name, row) in self.of_action(request.action) {
            if row.refusal.is_some() || matches!(row.kind, RequestParameterType::Moot) {
                self.refuse(name, row, &request.params.leaves(name))?;
            }
        }
        Ok(())
    }

    fn refuse(
        &self,
        name: &str,
        row: &RequestParameterSpec,
        given: &[&str],
    ) -> Result<(), ParameterError> {
        let Some((offered, remedy)) = row.refusal else {
            return Ok(());
        };
        // Clients send `false` and `0` for options that they leave unset.
        let passes = |value: &&&str| {
            value.eq_ignore_ascii_case("false") || **value == "0" || offered.contains(value)
        };
        let Some(value) = given.iter().find(|value| !passes(value)) else {
            return Ok(());
        };
        let resource = self.resource;
        Err(ParameterError::Refused(match offered {
            _ if remedy.ends_with('.') => remedy.to_owned(),
            [] => format!("{name} isn't supported for {resource} here: {remedy}."),
            _ => format!(
                "Invalid value '{value:.64}' for {name}: {remedy}. Offered here: {}",
                offered.join(", ")
            ),
        }))
    }

    /// Sets a new resource's fields from the request parameters that this table defines, or else to their defaults.
    ///
    /// # Errors
    /// As [`ParameterError`].
    pub fn create(
        &self,
        request: &QueryActionParams<'_>,
        record: &mut dyn ParameterBackedRecord,
    ) -> Result<(), ParameterError> {
        self.reset(record, |_| true);
        self.set(request, record)
    }

    /// As [`RequestParameterTable::create`], for a restored or replicated resource whose record starts as a copy of its source's. Inherited
    /// parameters keep the source's values.
    ///
    /// # Errors
    /// As [`ParameterError`].
    pub fn derive(
        &self,
        request: &QueryActionParams<'_>,
        record: &mut dyn ParameterBackedRecord,
    ) -> Result<(), ParameterError> {
        self.reset(record, |row| !row.is_inherited);
        self.set(request, record)
    }

    fn reset(
        &self,
        record: &mut dyn ParameterBackedRecord,
        is_reset: impl Fn(&RequestParameterSpec) -> bool,
    ) {
        for (name, row, _) in self.entries() {
            // Reset a parameter only if its value differs from the default. Otherwise the default would be stored needlessly in the
            // record's map of extra parameters.
            if row.is_plain() && is_reset(row) && Self::value(row, record) != row.default_texts() {
                record.set_member(name, &row.default_texts());
            }
        }
    }

    /// Applies the request parameters that this table defines to the resource's record immediately.
    ///
    /// # Errors
    /// As [`ParameterError`].
    pub fn set(
        &self,
        request: &QueryActionParams<'_>,
        record: &mut dyn ParameterBackedRecord,
    ) -> Result<(), ParameterError> {
        for (row, texts) in self.requested_rows(request)? {
            record.set_member(row.name, &texts);
        }
        Ok(())
    }

    /// Applies the request parameters that this table defines to `record`, or to `pending` for those that take effect later.
    /// Requesting the current value cancels a pending change.
    ///
    /// # Errors
    /// As [`ParameterError`].
    pub fn modify(
        &self,
        request: &QueryActionParams<'_>,
        record: &mut dyn ParameterBackedRecord,
        pending: &mut dyn ParameterBackedRecord,
    ) -> Result<(), ParameterError> {
        for (row, texts) in self.requested_rows(request)? {
            match row.is_pending {
                false => record.set_member(row.name, &texts),
                true if record.member(row.name) == texts => pending.set_member(row.name, &[]),
                true => pending.set_member(row.name, &texts),
            }
        }
        Ok(())
    }

    fn requested_rows(
        &self,
        request: &QueryActionParams<'_>,
    ) -> Result<Vec<(&'static RequestParameterSpec, Vec<String>)>, ParameterError> {
        let mut requested = Vec::new();
        for (_, row) in self
            .of_action(request.action)
            .filter(|(_, row)| row.is_plain())
        {
            requested.extend(row.parse(&request.params)?.map(|texts| (row, texts)));
        }
        Ok(requested)
    }

    /// The XML fields of a resource's description that this table's parameters generate.
    pub fn fields(&self, record: &dyn ParameterBackedRecord) -> impl Iterator<Item = XmlElement> {
        self.entries().iter().filter_map(move |(_, row, _)| {
            let displayed = row.response_name?;
            let unasked = (row.fate == ParameterSupport::Refused).then(|| String::from("false"));
            Some(XmlElement::text(
                displayed,
                Self::value(row, record).pop().or(unasked)?,
            ))
        })
    }

    /// The fields of `PendingModifiedValues` that this table's parameters generate.
    pub fn pending_fields(
        &self,
        pending: &dyn ParameterBackedRecord,
    ) -> impl Iterator<Item = XmlElement> {
        let rows = self.entries().iter().filter(|(_, row, _)| row.is_pending);
        rows.filter_map(move |(name, row, _)| {
            Some(XmlElement::text(
                row.response_name?,
                pending.member(name).pop()?,
            ))
        })
    }

    /// The parameters that a user has changed from their defaults, but that Quorate only stores.
    #[must_use]
    pub fn without_effect(&self, record: &dyn ParameterBackedRecord) -> BTreeSet<&'static str> {
        let is_set = |name: &str, row: &RequestParameterSpec| {
            let value = record.member(name);
            !value.is_empty() && value != row.default_texts()
        };
        let entries = self.entries().iter();
        let found = entries
            .filter(|(name, row, _)| row.fate == ParameterSupport::Recorded && is_set(name, row));
        found.map(|(name, ..)| *name).collect()
    }

    /// Lists every request parameter of every API action in this table, with how Quorate handles it.
    pub fn listing(&self) -> impl Iterator<Item = RequestParameterSupportRow> {
        self.actions.iter().flat_map(move |(_, action)| {
            self.of_action(action)
                .map(move |(member, row)| RequestParameterSupportRow {
                    resource: self.resource,
                    action,
                    member,
                    fate: row.fate,
                    unless: row.refusal.map_or(&[], |(offered, _)| offered),
                    remedy: row.refusal.map(|(_, remedy)| remedy),
                })
        })
    }

    fn value(row: &RequestParameterSpec, record: &dyn ParameterBackedRecord) -> Vec<String> {
        let held = (row.fate != ParameterSupport::Refused).then(|| record.member(row.name));
        held.filter(|texts| !texts.is_empty())
            .unwrap_or_else(|| row.default_texts())
    }

    fn of_action(
        &self,
        action: &str,
    ) -> impl Iterator<Item = (&'static str, &'static RequestParameterSpec)> + use<'_> {
        let letter = self
            .actions
            .iter()
            .find(|(_, name)| *name == action)
            .map(|(letter, _)| *letter);
        let entries = self.entries().iter();
        let taken = entries
            .filter(move |(.., letters)| letter.is_some_and(|letter| letters.contains(letter)));
        taken.map(|(name, row, _)| (*name, *row))
    }

    fn entries(&self) -> &[ActionParameterSpecEntry] {
        self.entries.get_or_init(|| {
            let mut entries = Vec::new();
            let mut settled = BTreeSet::new();
            for row in self.rows.iter().copied().flatten() {
                for &name in std::iter::once(&row.name).chain(row.further_names) {
                    let letters = self.actions.iter().map(|(letter, _)| *letter);
                    let open = letters.filter(|letter| {
                        row.is_taken_by(*letter) && settled.insert((name, *letter))
                    });
                    let letters: String = open.collect();
                    entries.extend((!letters.is_empty()).then_some((name, row, letters)));
                }
            }
            entries
        })
    }
}
