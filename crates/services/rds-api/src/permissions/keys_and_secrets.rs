//! The permissions on KMS keys and on the secret of a managed master password.

use quorate_kms::CallingService;
use quorate_wire::call_permissions::{
    CallerAllowRequirement, OwnerDataToFetch, RequiredPermission, condition_keys, with_tagging,
};
use quorate_wire::framework::TagMap;
use quorate_wire::model::OperationEnum;

use super::required::PermissionCollector;
use super::resource_attributes::{IamResourceAttributes, VIA, kind_and_id};
use super::rules::ArnResourceKind;
use crate::Result;
use crate::model::{Op, member as m};

impl PermissionCollector<'_> {
    /// Adds the rotation of a managed master password's secret.
    pub(super) async fn add_rotation(&mut self) -> Result<()> {
        let context = self.context;
        let (kind, member) = match self.action {
            Op::ModifyDBInstance => (ArnResourceKind::Db, m::DBInstanceIdentifier),
            Op::ModifyDBCluster => (ArnResourceKind::Cluster, m::DBClusterIdentifier),
            _ => return Ok(()),
        };
        if !context.params.flag(m::RotateMasterUserPassword)? {
            return Ok(());
        }
        let arn = self.locate(kind, context.params.text(member).unwrap_or_default())?;
        let (kind, id) = kind_and_id(&arn).unwrap_or((kind, ""));
        let resource =
            IamResourceAttributes::find(context.catalog().current_view().await?, kind, id)?;
        self.steps
            .extend(resource.and_then(|it| it.secret).map(|id| {
                let secret = quorate_secrets::arn(&context.region.name, context.account, &id);
                RequiredPermission::new("secretsmanager:RotateSecret", secret)
                    .via("rds")
                    .demanding(CallerAllowRequirement::AllowIfStrict)
                    .looked_up(OwnerDataToFetch::Resource)
            }));
        Ok(())
    }

    /// Adds the permissions on KMS keys and on the managed secret. Source: "Permissions required for Secrets Manager integration"
    /// in the RDS guide.
    pub(super) fn add_keys_and_secret(&mut self) -> Result<()> {
        let context = self.context;
        let params = &self.context.params;
        for member in [m::KmsKeyId, m::MasterUserSecretKmsKeyId] {
            self.steps.extend(VIA.needs(
                context.catalog().view(),
                params.text(member),
                CallingService::ATTACH,
            )?);
        }
        let (region, account) = (context.region.name.as_str(), context.account.as_str());
        if params.flag(m::StorageEncrypted)? {
            let key = params.text(m::KmsKeyId);
            self.steps
                .extend(VIA.default_key_needs(region, account, key, CallingService::ATTACH));
        }
        if params.flag(m::ManageMasterUserPassword)? {
            let (name, arn_tag) = if self.action.name().contains("Cluster") {
                ("rds!cluster-*", "aws:rds:primaryDBClusterArn")
            } else {
                ("rds!db-*", "aws:rds:primaryDBInstanceArn")
            };
            let arn = quorate_secrets::arn(&context.region.name, context.account, name);
            let via = CallingService {
                service: "secretsmanager",
                context: &[("SecretARN", &arn)],
            };
            let (key, writes) = (
                params.text(m::MasterUserSecretKmsKeyId),
                ["Decrypt", "GenerateDataKey"],
            );
            self.steps
                .extend(via.source_needs(context.catalog().view(), key, &writes)?);
            self.steps
                .extend(via.default_key_needs(region, account, key, &writes));
            let creation = RequiredPermission::new("secretsmanager:CreateSecret", &arn)
                .key(condition_keys::secretsmanager::Name, [name])
                .key(
                    condition_keys::secretsmanager::KmsKeyId,
                    params.text(m::MasterUserSecretKmsKeyId),
                );
            let mut tags =
                TagMap::from_iter(context.tags()?.into_iter().map(|tag| (tag.key, tag.value)));
            tags.insert("aws:secretsmanager:owningService".into(), "rds".into());
            tags.extend(
                self.own
                    .first()
                    .map(|it| (arn_tag.to_owned(), it.resource.clone())),
            );
            self.steps.extend(with_tagging(
                creation
                    .via("rds")
                    .demanding(CallerAllowRequirement::AllowIfStrict),
                &tags,
                &[],
            ));
        }
        Ok(())
    }
}
