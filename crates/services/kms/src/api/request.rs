//! One call: its members, the key that it names, and the page that it asks for.

use std::ops::RangeInclusive;

use serde::Deserialize;
use serde_json::{Value, json};

use quorate_base::{Revision, UnixMillis};
use quorate_control::{Catalog, Stored, View};
use quorate_wire::service::Call;

use super::refusal::{Refusal, Reply};
use crate::key::{KeyState, KmsKey};
use crate::lock::{require_usable, write_key};
use crate::names::find;

/// The services' default keys. They have no record and no material, and each one's alias is its id.
pub(super) const MANAGED: [&str; 4] = [
    "alias/aws/dynamodb",
    "alias/aws/elasticache",
    "alias/aws/rds",
    "alias/aws/secretsmanager",
];
const PAGE_DEFAULT: u64 = 100;

pub(super) struct Request<'a> {
    pub(super) call: &'a Call,
    pub(super) operation: &'a str,
    pub(super) catalog: &'a Catalog,
    pub(super) body: Value,
    /// Whether another endpoint has the rest of KMS.
    pub(super) is_forwarded: bool,
}

/// A time as AWS's JSON has it.
pub(super) fn date(at: UnixMillis) -> f64 {
    at.0 as f64 / 1_000.0
}

impl Request<'_> {
    pub(super) fn view(&self) -> &View {
        self.catalog.view()
    }

    /// The error does not quote the value, which may be a plaintext.
    pub(super) fn optional<'b, T: Deserialize<'b>>(
        &'b self,
        name: &str,
    ) -> Result<Option<T>, Refusal> {
        Option::deserialize(&self.body[name])
            .map_err(|_| Refusal::Invalid(format!("{name} is not of its type.")))
    }

    pub(super) fn required<'b, T: Deserialize<'b>>(&'b self, name: &str) -> Result<T, Refusal> {
        self.optional(name)?
            .ok_or_else(|| Refusal::Invalid(format!("The request needs {name}.")))
    }

    pub(super) fn number(
        &self,
        name: &str,
        range: RangeInclusive<u64>,
    ) -> Result<Option<u64>, Refusal> {
        match self.optional(name)? {
            Some(number) if !range.contains(&number) => Err(Refusal::Invalid(format!(
                "{name} must be between {} and {}.",
                range.start(),
                range.end()
            ))),
            number => Ok(number),
        }
    }

    /// Refuses every value of a member but one.
    pub(super) fn only(&self, name: &str, offered: impl Into<Value>) -> Result<(), Refusal> {
        let asked = &self.body[name];
        if asked.is_null() || *asked == offered.into() {
            return Ok(());
        }
        Err(Refusal::NotOffered(format!("{name} {asked}")))
    }

    pub(super) fn refuse_dry_run(&self) -> Result<(), Refusal> {
        match self.optional("DryRun")? {
            Some(true) => Err(Refusal::DryRun),
            _ => Ok(()),
        }
    }

    pub(super) fn arn(&self, resource: &str) -> String {
        format!(
            "arn:aws:kms:{}:{}:{resource}",
            self.call.region, self.call.account
        )
    }

    /// The ARN that a name stands for, without a look-up.
    pub(super) fn arn_of(&self, name: &str) -> String {
        match name {
            _ if name.starts_with("arn:") => name.to_owned(),
            _ if name.starts_with("alias/") => self.arn(name),
            _ => self.arn(&format!("key/{name}")),
        }
    }

    /// A user's key or a managed one, by any of its names.
    pub(super) fn any_key(&self, name: &str) -> Result<Stored<KmsKey>, Refusal> {
        let arn = self.arn_of(name);
        if let Some(id) = MANAGED.into_iter().find(|id| self.arn(id) == arn) {
            let record = KmsKey {
                arn,
                access: super::policies::access(self.default_policy(), Default::default())?,
                ..KmsKey::default()
            };
            return Ok(Stored {
                id: id.to_owned(),
                revision: Revision::default(),
                record,
            });
        }
        find(self.view(), name)?.ok_or_else(|| {
            Refusal::NotFound(match arn.contains(":alias/") {
                true => format!("Alias {arn:.400} is not found."),
                false => format!("Key '{arn:.400}' does not exist"),
            })
        })
    }

    /// The key of `KeyId`, to be read.
    pub(super) fn key(&self) -> Result<Stored<KmsKey>, Refusal> {
        self.any_key(self.required("KeyId")?)
    }

    fn users_key(&self, name: &str) -> Result<Stored<KmsKey>, Refusal> {
        let key = self.any_key(name)?;
        if MANAGED.contains(&key.id.as_str()) {
            return Err(Refusal::Managed(key.record.arn));
        }
        Ok(key)
    }

    pub(super) fn enabled_key(&self, name: &str) -> Result<Stored<KmsKey>, Refusal> {
        let key = self.users_key(name)?;
        require_usable(self.view(), Some(&key.id))?;
        Ok(key)
    }

    /// A key that is to be changed. As at AWS, an alias cannot name it.
    pub(super) fn key_by_id(&self, member: &str) -> Result<Stored<KmsKey>, Refusal> {
        let name = self.required(member)?;
        let key = self.users_key(name)?;
        if name.contains("alias/") {
            return Err(Refusal::Invalid(format!(
                "{member} must be a key's id or ARN: this operation takes no alias."
            )));
        }
        Ok(key)
    }

    /// As `key_by_id`, for one that is not pending deletion.
    pub(super) fn living_key(&self, member: &str) -> Result<Stored<KmsKey>, Refusal> {
        let key = self.key_by_id(member)?;
        match key.record.state {
            // Terraform goes by these words.
            KeyState::PendingDeletion(_) => {
                Err(Refusal::State(key.record.arn, "is pending deletion"))
            }
            _ => Ok(key),
        }
    }

    pub(super) async fn change(
        &self,
        stored: &Stored<KmsKey>,
        change: impl FnOnce(&mut KmsKey),
    ) -> Reply {
        let mut key = stored.record.clone();
        change(&mut key);
        self.catalog
            .commit(write_key(
                self.view(),
                stored,
                Some(&key),
                UnixMillis::now(),
            )?)
            .await?;
        Ok(json!({}))
    }

    /// Whether the front door joins the answer to the other endpoint's first page.
    pub(super) fn is_joined(&self) -> bool {
        self.is_forwarded && self.body["KeyId"].is_null()
    }

    /// One page of items, in the order of their markers.
    pub(super) fn page(
        &self,
        list: &str,
        items: impl IntoIterator<Item = (String, Value)>,
    ) -> Reply {
        let limit = self.number("Limit", 1..=1_000)?.unwrap_or(PAGE_DEFAULT) as usize;
        let from: &str = self.optional("Marker")?.unwrap_or_default();
        let mut items = Vec::from_iter(
            items
                .into_iter()
                .filter(|(marker, _)| marker.as_str() >= from),
        );
        items.sort_by(|a, b| a.0.cmp(&b.0));
        let limit = if self.is_joined() { items.len() } else { limit };
        let next = items.get(limit).map(|(marker, _)| marker);
        let shown = Vec::from_iter(items.iter().take(limit).map(|(_, item)| item));
        Ok(json!({ list: shown, "Truncated": next.is_some(), "NextMarker": next }))
    }
}
