//! `ListSecrets`.

use quorate_wire::framework::{ApiHandlerError, TokenPageRequest, by_position};
use serde_json::{Value, json};

use quorate_wire::in_process_client::{text, texts};

use super::UserSecret;
use super::service::SecretsRequest;
use crate::master_user_secret::MasterUserSecret;

impl SecretsRequest<'_> {
    /// The request's pagination. Without `MaxResults` there is one page.
    pub(super) fn pager(&self) -> Result<TokenPageRequest, ApiHandlerError> {
        TokenPageRequest::new(
            self.input.max_results.within(1..=100)?.unwrap_or(u64::MAX),
            &self.input.next_token,
        )
    }

    pub(super) fn list(&self) -> Result<Value, ApiHandlerError> {
        let secrets = self.catalog.view().list::<MasterUserSecret>()?;
        let entries = secrets
            .iter()
            .map(|secret| self.entry(&secret.id, &secret.record));
        let mut entries = entries.collect::<Result<Vec<_>, _>>()?;
        let shows_deleted = self.input.include_planned_deletion.is_true();
        let own = self
            .catalog
            .view()
            .select(|secret: &UserSecret| shows_deleted || secret.goes_at.is_none())?;
        entries.extend(
            own.iter()
                .map(|stored| self.own_entry(stored, "SecretVersionsToStages")),
        );
        for filter in self.input.filters.items() {
            let path = match filter["Key"].as_str() {
                Some("name") => "Name",
                Some("description") => "Description",
                Some("tag-key") => "Tags.Key",
                Some("tag-value") => "Tags.Value",
                Some("owning-service") => "OwningService",
                _ => {
                    return Err(ApiHandlerError::Invalid(
                        "Filter by name, description, tag-key, tag-value or owning-service.".into(),
                    ));
                }
            };
            let fits = |entry: &Value, prefix: &str| {
                texts(entry, path)
                    .iter()
                    .any(|own| own.starts_with(prefix.trim_start_matches('!')))
                    != prefix.starts_with('!')
            };
            entries.retain(|entry| {
                texts(filter, "Values")
                    .iter()
                    .any(|prefix| fits(entry, prefix))
            });
        }
        self.sort(&mut entries)?;
        // Skip pagination if Secrets Manager is forwarded: the gateway merges this whole listing with the external endpoint's first
        // page.
        let (page, next) = if self.service.is_forwarded {
            (entries, None)
        } else {
            self.pager()?.cut(by_position(entries))
        };
        Ok(json!({ "SecretList": page, "NextToken": next }))
    }

    fn sort(&self, entries: &mut [Value]) -> Result<(), ApiHandlerError> {
        let order = self.input.sort_order.non_empty();
        let time = |entry: &Value, name: &str| entry[name].as_f64().map(f64::to_bits);
        match self.input.sort_by.non_empty() {
            None if order.is_none() => {}
            None | Some("created-date") => entries.sort_by_key(|entry| time(entry, "CreatedDate")),
            Some("last-changed-date") => {
                entries.sort_by_key(|entry| time(entry, "LastChangedDate"))
            }
            Some("name") => entries.sort_by_key(|entry| text(entry, "Name")),
            Some(_) => {
                return Err(ApiHandlerError::Invalid(
                    "Sort by name, created-date or last-changed-date.".into(),
                ));
            }
        }
        if order == Some("desc") {
            entries.reverse();
        }
        Ok(())
    }
}
