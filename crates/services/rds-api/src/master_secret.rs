//! Changes of a master password, and of the secret that keeps it.

use quorate_control::{StoredRecord, Txn};
use quorate_rds::model::PasswordVerifier;
use quorate_rds::offerings::EngineProgram;
use quorate_secrets::{MasterUserSecret, arn, new_id};
use quorate_wire::xml::XmlElement;

use crate::stored_option_checks::key_arn;
use crate::{RdsError, RequestContext, Result, refused};

/// A managed master password's secret, created together with its database.
#[derive(Debug, Clone)]
pub(crate) struct NewMasterSecret {
    pub(crate) id: String,
    pub(crate) record: MasterUserSecret,
}

impl NewMasterSecret {
    /// Creates the secret if the request for a new `db` or `cluster` asks for a managed password.
    pub(crate) fn requested(
        context: &RequestContext<'_>,
        kind: &str,
        username: &str,
    ) -> Result<Option<NewMasterSecret>> {
        let params = &context.params;
        if params.boolean("ManageMasterUserPassword")? != Some(true) {
            return Ok(None);
        }
        if params.text("MasterUserPassword").is_some() {
            return Err(both());
        }

        Ok(Some(NewMasterSecret {
            id: new_id(kind),
            record: MasterUserSecret::new(username, context.bound_key("MasterUserSecretKmsKeyId")?),
        }))
    }

    /// Adds the creation of the secret, if there is one, to a transaction.
    pub(crate) fn insert(secret: Option<&NewMasterSecret>, txn: Txn) -> Txn {
        match secret {
            Some(new) => txn.insert(&new.id, &new.record),
            None => txn,
        }
    }

    pub(crate) fn verifier(&self, program: EngineProgram) -> PasswordVerifier {
        program.verifier(&self.record.current.password)
    }
}

fn both() -> RdsError {
    RdsError::InvalidCombination(String::from(
        "You can't specify MasterUserPassword for an instance with ManageMasterUserPassword enabled.",
    ))
}

/// The change that a modification makes to a managed password.
#[derive(Debug, Clone, Default)]
pub(crate) struct ManagedPasswordChange {
    /// The verifier of the password that RDS generated.
    pub(crate) verifier: Option<PasswordVerifier>,
    /// The id of the Secrets Manager secret that holds the master password after this change; none if RDS does not manage it.
    pub(crate) secret: Option<String>,
    edit: Option<MasterSecretEdit>,
}

#[derive(Debug, Clone)]
enum MasterSecretEdit {
    Insert(NewMasterSecret),
    Rotate(StoredRecord<MasterUserSecret>, Box<MasterUserSecret>),
    Discard(String),
}

impl ManagedPasswordChange {
    /// Reads how the request changes the management of the master password. `secret` is the id of its current Secrets Manager
    /// secret. `kind` and `username` are used if a new secret is created.
    pub(crate) async fn requested(
        context: &RequestContext<'_>,
        secret: Option<&String>,
        (kind, username): (&str, &str),
        program: EngineProgram,
    ) -> Result<ManagedPasswordChange> {
        let params = &context.params;
        let managed = params.boolean("ManageMasterUserPassword")?;
        let rotates = params.flag("RotateMasterUserPassword")?;
        let names_one = params.text("MasterUserPassword").is_some();
        match secret {
            None if managed == Some(true) => {
                let new = NewMasterSecret::requested(context, kind, username)?.ok_or_else(both)?;
                Ok(ManagedPasswordChange {
                    verifier: Some(new.verifier(program)),
                    secret: Some(new.id.clone()),
                    edit: Some(MasterSecretEdit::Insert(new)),
                })
            }
            None if rotates => refused(
                "You can't specify RotateMasterUserPassword because ManageMasterUserPassword isn't enabled.",
            ),
            None => Ok(ManagedPasswordChange::default()),
            Some(id) if managed == Some(false) => {
                if !names_one {
                    return refused(
                        "You must specify MasterUserPassword when you disable ManageMasterUserPassword.",
                    );
                }
                Ok(ManagedPasswordChange {
                    edit: Some(MasterSecretEdit::Discard(id.clone())),
                    ..ManagedPasswordChange::default()
                })
            }
            Some(_) if names_one => Err(both()),
            Some(id) if rotates => {
                let Some(stored) = context.read::<MasterUserSecret>(id).await? else {
                    return refused("The master user's secret does not exist.");
                };
                quorate_kms::require_usable(
                    context.catalog().view(),
                    stored.record.key.as_deref(),
                )?;
                let another = stored.record.rotated();
                let verifier = program.verifier(&another.current.password);
                Ok(ManagedPasswordChange {
                    verifier: Some(verifier),
                    secret: Some(id.clone()),
                    edit: Some(MasterSecretEdit::Rotate(stored, Box::new(another))),
                })
            }
            Some(id) => Ok(ManagedPasswordChange {
                secret: Some(id.clone()),
                ..ManagedPasswordChange::default()
            }),
        }
    }

    /// Adds the secret's changes to a transaction.
    pub(crate) fn add_to(&self, txn: Txn) -> Txn {
        match &self.edit {
            None => txn,
            Some(MasterSecretEdit::Insert(new)) => NewMasterSecret::insert(Some(new), txn),
            Some(MasterSecretEdit::Rotate(stored, rotated)) => txn.replace(stored, &**rotated),
            Some(MasterSecretEdit::Discard(id)) => txn.discard::<MasterUserSecret>(id),
        }
    }
}

/// Adds `MasterUserSecret` to an instance or a cluster as the API shows it.
pub(crate) fn with_secret(
    element: XmlElement,
    context: &RequestContext<'_>,
    secret: Option<&String>,
    is_changing: bool,
) -> XmlElement {
    element.with_all(secret.map(|id| {
        let view = context.catalog().view();
        let read = view.read::<MasterUserSecret>(id).and_then(|stored| {
            let key = stored.and_then(|stored| stored.record.key);
            Ok((
                quorate_kms::UnusableKeyRecord::of(view, key.as_deref())?.is_some(),
                key,
            ))
        });
        // Report the master password's secret as impaired if its record cannot be read, since RDS cannot use it then.
        let (is_impaired, key) = read.unwrap_or((true, None));
        XmlElement::new("MasterUserSecret")
            .field(
                "KmsKeyId",
                key_arn(
                    context,
                    key.as_deref().unwrap_or("alias/aws/secretsmanager"),
                ),
            )
            .field("SecretArn", arn(&context.region.name, context.account, id))
            .field(
                "SecretStatus",
                if is_impaired {
                    "impaired"
                } else if is_changing {
                    "rotating"
                } else {
                    "active"
                },
            )
    }))
}
