//! Changes of a master password, and of the secret that keeps it.

use quorate_control::{Stored, Txn};
use quorate_rds::model::PasswordVerifier;
use quorate_rds::offerings::Program;
use quorate_secrets::{Secret, arn, new_id};
use quorate_wire::xml::Element;

use crate::recorded::key_arn;
use crate::{Context, RdsError, Result, refused};

/// A managed master password's secret, created together with its database.
#[derive(Debug, Clone)]
pub(crate) struct NewSecret {
    pub(crate) id: String,
    pub(crate) record: Secret,
}

impl NewSecret {
    /// Creates the secret if the request for a new `db` or `cluster` asks for a managed password.
    pub(crate) fn requested(
        context: &Context<'_>,
        kind: &str,
        username: &str,
    ) -> Result<Option<NewSecret>> {
        let params = &context.params;
        if params.boolean("ManageMasterUserPassword")? != Some(true) {
            return Ok(None);
        }
        if params.text("MasterUserPassword").is_some() {
            return Err(both());
        }

        Ok(Some(NewSecret {
            id: new_id(kind),
            record: Secret::new(username, context.bound_key("MasterUserSecretKmsKeyId")?),
        }))
    }

    /// Adds the creation of the secret, if there is one, to a transaction.
    pub(crate) fn insert(secret: Option<&NewSecret>, txn: Txn) -> Txn {
        match secret {
            Some(new) => txn.insert(&new.id, &new.record),
            None => txn,
        }
    }

    pub(crate) fn verifier(&self, program: Program) -> PasswordVerifier {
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
pub(crate) struct MasterChange {
    /// The verifier of the password that RDS generated.
    pub(crate) verifier: Option<PasswordVerifier>,
    /// The id of the Secrets Manager secret that holds the master password after this change; none if RDS does not manage it.
    pub(crate) secret: Option<String>,
    edit: Option<Edit>,
}

#[derive(Debug, Clone)]
enum Edit {
    Insert(NewSecret),
    Rotate(Stored<Secret>, Box<Secret>),
    Discard(String),
}

impl MasterChange {
    /// Reads how the request changes the management of the master password. `secret` is the id of its current Secrets Manager
    /// secret. `kind` and `username` are used if a new secret is created.
    pub(crate) async fn requested(
        context: &Context<'_>,
        secret: Option<&String>,
        (kind, username): (&str, &str),
        program: Program,
    ) -> Result<MasterChange> {
        let params = &context.params;
        let managed = params.boolean("ManageMasterUserPassword")?;
        let rotates = params.flag("RotateMasterUserPassword")?;
        let names_one = params.text("MasterUserPassword").is_some();
        match secret {
            None if managed == Some(true) => {
                let new = NewSecret::requested(context, kind, username)?.ok_or_else(both)?;
                Ok(MasterChange {
                    verifier: Some(new.verifier(program)),
                    secret: Some(new.id.clone()),
                    edit: Some(Edit::Insert(new)),
                })
            }
            None if rotates => refused(
                "You can't specify RotateMasterUserPassword because ManageMasterUserPassword isn't enabled.",
            ),
            None => Ok(MasterChange::default()),
            Some(id) if managed == Some(false) => {
                if !names_one {
                    return refused(
                        "You must specify MasterUserPassword when you disable ManageMasterUserPassword.",
                    );
                }
                Ok(MasterChange {
                    edit: Some(Edit::Discard(id.clone())),
                    ..MasterChange::default()
                })
            }
            Some(_) if names_one => Err(both()),
            Some(id) if rotates => {
                let Some(stored) = context.read::<Secret>(id).await? else {
                    return refused("The master user's secret does not exist.");
                };
                quorate_kms::require_usable(
                    context.catalog().view(),
                    stored.record.key.as_deref(),
                )?;
                let another = stored.record.rotated();
                let verifier = program.verifier(&another.current.password);
                Ok(MasterChange {
                    verifier: Some(verifier),
                    secret: Some(id.clone()),
                    edit: Some(Edit::Rotate(stored, Box::new(another))),
                })
            }
            Some(id) => Ok(MasterChange {
                secret: Some(id.clone()),
                ..MasterChange::default()
            }),
        }
    }

    /// Adds the secret's changes to a transaction.
    pub(crate) fn add_to(&self, txn: Txn) -> Txn {
        match &self.edit {
            None => txn,
            Some(Edit::Insert(new)) => NewSecret::insert(Some(new), txn),
            Some(Edit::Rotate(stored, rotated)) => txn.replace(stored, &**rotated),
            Some(Edit::Discard(id)) => txn.discard::<Secret>(id),
        }
    }
}

/// Adds `MasterUserSecret` to an instance or a cluster as the API shows it.
pub(crate) fn with_secret(
    element: Element,
    context: &Context<'_>,
    secret: Option<&String>,
    is_changing: bool,
) -> Element {
    element.with_all(secret.map(|id| {
        let view = context.catalog().view();
        let read = view.read::<Secret>(id).and_then(|stored| {
            let key = stored.and_then(|stored| stored.record.key);
            Ok((quorate_kms::Lock::of(view, key.as_deref())?.is_some(), key))
        });
        // Report the master password's secret as impaired if its record cannot be read, since RDS cannot use it then.
        let (is_impaired, key) = read.unwrap_or((true, None));
        Element::new("MasterUserSecret")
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
