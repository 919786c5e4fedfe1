//! The catalog records of an Aurora cluster's custom endpoints.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::EndpointAddress;

use crate::model::Tag;

/// A custom endpoint. Its identifier is unique in the region: the endpoint's record in the catalog keeps it so.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomEndpoint {
    /// The custom endpoint's `DBClusterEndpointResourceIdentifier`.
    pub resource_id: String,
    /// When the custom endpoint was created.
    pub created_at: UnixMillis,
    /// Which kind of members the endpoint may route to.
    pub kind: CustomEndpointKind,
    /// The members that the endpoint includes or excludes.
    pub members: CustomEndpointMembers,
    /// The endpoint's address.
    #[serde(rename = "port")]
    pub at: EndpointAddress,
    /// The custom endpoint's tags.
    pub tags: Vec<Tag>,
}

/// The kind of DB instances that a custom endpoint routes to: the API's `CustomEndpointType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum CustomEndpointKind {
    /// Readers only: a member that becomes the writer drops out while it writes.
    Reader,
    /// The custom endpoint may route to the writer as well as to readers.
    Any,
}

impl CustomEndpointKind {
    /// The value's name in AWS's API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            CustomEndpointKind::Reader => "READER",
            CustomEndpointKind::Any => "ANY",
        }
    }
}

/// `StaticMembers` or `ExcludedMembers`: never both, as AWS has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CustomEndpointMembers {
    /// The custom endpoint routes only to the DB instances with these identifiers.
    Static(BTreeSet<String>),
    /// All members of the cluster except these, including members added later.
    AllBut(BTreeSet<String>),
}

impl CustomEndpointMembers {
    /// Whether this static or exclusion list lets the endpoint route to `member`.
    #[must_use]
    pub fn contains(&self, member: &str) -> bool {
        match self {
            CustomEndpointMembers::Static(members) => members.contains(member),
            CustomEndpointMembers::AllBut(members) => !members.contains(member),
        }
    }

    /// The DB instance identifiers that the user listed, as static or as excluded members.
    #[must_use]
    pub fn names(&self) -> &BTreeSet<String> {
        match self {
            CustomEndpointMembers::Static(names) | CustomEndpointMembers::AllBut(names) => names,
        }
    }

    /// The DB instance identifiers that the user listed, as static or as excluded members.
    pub fn names_mut(&mut self) -> &mut BTreeSet<String> {
        match self {
            CustomEndpointMembers::Static(names) | CustomEndpointMembers::AllBut(names) => names,
        }
    }
}
