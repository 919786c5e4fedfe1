//! Instances and clusters as the owners of master password secrets. A secret is written in its owner's transaction, and is deleted
//! with its owner.

use quorate_control::{CatalogError, StoredRecord, Txn, View};
use quorate_secrets::{OwningDatabase, OwningDatabaseHook};
use quorate_wire::tags::Tag;

use crate::clusters::model::{Cluster, ClusterStatus};
use crate::clusters::record_changes;
use crate::model::{Instance, InstanceStatus, PasswordVerifier};
use crate::offerings::EngineProgram;

/// RDS's hook for Secrets Manager, which reaches through it the instances and clusters whose master passwords are managed secrets.
pub struct MasterSecretOwners;

fn instance_of(view: &View, secret: &str) -> Result<Option<StoredRecord<Instance>>, CatalogError> {
    view.find(|it: &Instance| it.settings.master_secret.as_deref() == Some(secret))
}

fn cluster_of(view: &View, secret: &str) -> Result<Option<StoredRecord<Cluster>>, CatalogError> {
    view.find(|it: &Cluster| it.settings.master_secret.as_deref() == Some(secret))
}

impl OwningDatabaseHook for MasterSecretOwners {
    fn find(&self, view: &View, secret: &str) -> Result<Option<OwningDatabase>, CatalogError> {
        let lacks = |applied: Option<String>, wanted: &PasswordVerifier| {
            applied.is_some_and(|applied| applied != wanted.fingerprint())
        };
        let by_key = |tags: Vec<Tag>| tags.into_iter().map(|tag| (tag.key, tag.value)).collect();
        if let Some(StoredRecord { id, record, .. }) = instance_of(view, secret)? {
            return Ok(Some(OwningDatabase {
                arn_tag: "aws:rds:primaryDBInstanceArn",
                resource: format!("db:{id}"),
                tags: by_key(record.tags),
                is_available: record.status == InstanceStatus::Available,
                awaits_password: record.pending.master_verifier.is_some()
                    || lacks(record.credentials_applied, &record.settings.master_verifier),
            }));
        }
        Ok(
            cluster_of(view, secret)?.map(|StoredRecord { id, record, .. }| OwningDatabase {
                arn_tag: "aws:rds:primaryDBClusterArn",
                resource: format!("cluster:{id}"),
                tags: by_key(record.tags),
                is_available: record.status == ClusterStatus::Available,
                // A cluster without a writer does not wait for the password: it has no engine, and its next one applies the
                // password before it serves.
                awaits_password: record.pending.master_verifier.is_some()
                    || (record.writer.is_some()
                        && lacks(record.credentials_applied, &record.settings.master_verifier)),
            }),
        )
    }

    fn set_password(
        &self,
        view: &View,
        secret: &str,
        password: &str,
    ) -> Result<Option<Txn>, CatalogError> {
        let verifier = |version: &str| Some(EngineProgram::of_version(version).verifier(password));
        if let Some(owner) = instance_of(view, secret)? {
            let mut record = owner.record.clone();
            record.pending.master_verifier = verifier(&record.settings.engine_version);
            record.pending.apply_now = true;
            return Ok(Some(Txn::new().replace(&owner, &record)));
        }
        Ok(cluster_of(view, secret)?.map(|owner| {
            let mut record = owner.record.clone();
            record.pending.master_verifier = verifier(&record.settings.engine_version);
            record.pending.apply_now = true;
            record_changes::change(&owner, &record)
        }))
    }
}
