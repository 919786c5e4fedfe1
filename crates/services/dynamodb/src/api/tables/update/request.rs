//! Parsing of `UpdateTable` requests.

use crate::api::constraints::{
    ConstraintViolations, JsonFields, ParameterPath, check_table_name, required_table_name,
};
use crate::api::error::ApiError;
use crate::api::tables::replicas::ReplicaUpdatesRequest;
use crate::api::tables::request::{
    AttributeDefinitionRequest, IndexDefinitionRequest, SseSpecificationParam,
    StreamSpecificationRequest, ThroughputParams, check_attributes, check_billing,
    check_index_name, read_attributes,
};

/// The most elements parsed in a GSI's key schema. Four partition and four sort keys are valid; the excess allows a precise
/// error.
const KEYS_MAX: usize = 16;

/// An `UpdateTable` request.
pub(super) struct UpdateTableRequest<'j> {
    pub(super) table_name: Option<&'j str>,
    pub(super) attributes: Option<Vec<AttributeDefinitionRequest<'j>>>,
    pub(super) billing: Option<&'j str>,
    pub(super) provisioned: Option<ThroughputParams>,
    pub(super) indexes: Option<Vec<GlobalIndexUpdateRequest<'j>>>,
    pub(super) stream: Option<StreamSpecificationRequest<'j>>,
    pub(super) sse: Option<SseSpecificationParam<'j>>,
    pub(super) class: Option<&'j str>,
    pub(super) deletion_protection: Option<bool>,
    pub(super) on_demand: Option<ThroughputParams>,
    pub(super) warm: Option<ThroughputParams>,
    pub(super) replicas: Option<ReplicaUpdatesRequest>,
    pub(super) disassociation_protection: Option<bool>,
}

/// One entry of `GlobalSecondaryIndexUpdates`, which must have exactly one action. An update is parsed as an index without keys
/// and projection, and a deletion as one with only a name.
#[derive(Debug)]
pub(super) struct GlobalIndexUpdateRequest<'j> {
    pub(super) update: Option<IndexDefinitionRequest<'j>>,
    pub(super) create: Option<IndexDefinitionRequest<'j>>,
    pub(super) delete: Option<IndexDefinitionRequest<'j>>,
}

impl<'j> GlobalIndexUpdateRequest<'j> {
    fn read(fields: &JsonFields<'j>) -> Result<GlobalIndexUpdateRequest<'j>, ApiError> {
        let one = |name: &str| {
            let shape = format!("{name}GlobalSecondaryIndexAction");
            let fields = fields.structure(name, &shape)?;
            fields
                .map(|fields| IndexDefinitionRequest::read(&fields))
                .transpose()
        };
        Ok(GlobalIndexUpdateRequest {
            update: one("Update")?,
            create: one("Create")?,
            delete: one("Delete")?,
        })
    }

    fn check(&self, here: &ParameterPath<'_>, violations: &mut ConstraintViolations) {
        if let Some(update) = &self.update {
            let here = here.member("Update");
            check_index_name(&here.member("IndexName"), update.name, violations);
            ThroughputParams::check_provisioned(update.provisioned, Some(&here), violations);
        }
        if let Some(create) = &self.create {
            create.check(&here.member("Create"), KEYS_MAX, violations);
        }
        if let Some(delete) = &self.delete {
            let here = here.member("Delete");
            check_index_name(&here.member("IndexName"), delete.name, violations);
        }
    }

    /// The name of the index that this update changes.
    pub(super) fn name(&self) -> &'j str {
        let actions = [&self.update, &self.create, &self.delete];
        let mut actions = actions.into_iter().flatten();
        actions.find_map(|action| action.name).unwrap_or_default()
    }

    /// The number of actions in this entry.
    pub(super) fn actions(&self) -> usize {
        let actions = [&self.update, &self.create, &self.delete];
        actions.into_iter().flatten().count()
    }
}

impl<'j> UpdateTableRequest<'j> {
    /// Parses the parameters of an `UpdateTable` request.
    pub(super) fn read(fields: &JsonFields<'j>) -> Result<UpdateTableRequest<'j>, ApiError> {
        let indexes =
            fields.structures("GlobalSecondaryIndexUpdates", "GlobalSecondaryIndexUpdate")?;
        let indexes = indexes.map(|list| list.iter().map(GlobalIndexUpdateRequest::read).collect());
        Ok(UpdateTableRequest {
            table_name: fields.string("TableName")?,
            attributes: read_attributes(fields)?,
            billing: fields.string("BillingMode")?,
            provisioned: ThroughputParams::provisioned(fields)?,
            indexes: indexes.transpose()?,
            stream: StreamSpecificationRequest::read(fields)?,
            sse: SseSpecificationParam::read(fields, "SSESpecification")?,
            class: fields.string("TableClass")?,
            deletion_protection: fields.boolean("DeletionProtectionEnabled")?,
            on_demand: ThroughputParams::on_demand(fields)?,
            warm: ThroughputParams::warm(fields)?,
            replicas: ReplicaUpdatesRequest::read(fields)?,
            disassociation_protection: fields.boolean("DisassociationProtectionEnabled")?,
        })
    }

    /// Validates the request against AWS's model.
    pub(super) fn check(&self) -> Result<(), ApiError> {
        required_table_name(self.table_name)?;
        let mut violations = ConstraintViolations::new();
        check_attributes(
            self.attributes.as_deref().unwrap_or_default(),
            &mut violations,
        );
        check_table_name(&mut violations, self.table_name);
        check_billing(self.billing, &mut violations);
        ThroughputParams::check_provisioned(self.provisioned, None, &mut violations);
        let list = ParameterPath::of("GlobalSecondaryIndexUpdates");
        for (index, update) in self.updates().iter().enumerate() {
            update.check(&list.element(index), &mut violations);
        }
        StreamSpecificationRequest::check(self.stream.as_ref(), &mut violations);
        SseSpecificationParam::check(self.sse.as_ref(), &mut violations);
        violations.finish()
    }

    /// The requested GSI updates.
    pub(super) fn updates(&self) -> &[GlobalIndexUpdateRequest<'j>] {
        self.indexes.as_deref().unwrap_or_default()
    }

    /// Whether the `UpdateTable` request creates or deletes a GSI.
    pub(super) fn makes_or_removes_an_index(&self) -> bool {
        let update = |u: &GlobalIndexUpdateRequest<'_>| u.create.is_some() || u.delete.is_some();
        self.updates().iter().any(update)
    }
}
