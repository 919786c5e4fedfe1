//! `CreateTable`.

use std::collections::BTreeSet;

use quorate_base::UnixMillis;
use quorate_control::{Txn, retry};
use serde_json::{Value, json};

use crate::api::constraints::{
    ConstraintViolations, JsonFields, JsonRequestBody, ParameterPath, check_table_name,
    required_table_name, table_of,
};
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::tables::describe::table_description;
use crate::api::tables::request::{
    AttributeDefinitionRequest, IndexDefinitionRequest, KeySchemaElementRequest,
    SseSpecificationParam, StreamSpecificationRequest, TagParam, ThroughputParams,
    check_attributes, check_billing, check_keys, read_attributes, read_keys, read_tags,
};
use crate::api::tables::test_mode_wait::settled;
use crate::api::tables::validation::{self, IndexValidationContext, ThroughputSettingTarget};
use crate::model::{
    AttributeDefinition, FailedRestore, KeySchemaEntry, TableBillingMode, TableChangeConsumers,
    TableClass, TableNumber, TableNumberCounters, TableRecord, TableStatus,
};

/// The most elements in the key schema of a table or an LSI.
const KEYS_MAX: usize = 2;
/// The most elements parsed in a GSI's key schema. Four partition and four sort keys are valid; the excess allows a precise
/// error.
pub(super) const GLOBAL_KEYS_MAX: usize = 16;

/// A parsed `CreateTable` request.
struct CreateTableRequest<'j> {
    table_name: Option<&'j str>,
    attributes: Option<Vec<AttributeDefinitionRequest<'j>>>,
    keys: Option<Vec<KeySchemaElementRequest<'j>>>,
    local: Option<Vec<IndexDefinitionRequest<'j>>>,
    global: Option<Vec<IndexDefinitionRequest<'j>>>,
    billing: Option<&'j str>,
    provisioned: Option<ThroughputParams>,
    on_demand: Option<ThroughputParams>,
    warm: Option<ThroughputParams>,
    stream: Option<StreamSpecificationRequest<'j>>,
    sse: Option<SseSpecificationParam<'j>>,
    tags: Option<Vec<TagParam<'j>>>,
    class: Option<&'j str>,
    deletion_protection: Option<bool>,
    policy: Option<&'j str>,
    /// The name of a request parameter that would make the table part of a global table, if the request has one.
    of_global_table: Option<&'static str>,
}

impl<'j> CreateTableRequest<'j> {
    fn read(fields: &JsonFields<'j>) -> Result<CreateTableRequest<'j>, ApiError> {
        Ok(CreateTableRequest {
            table_name: fields.string("TableName")?,
            attributes: read_attributes(fields)?,
            keys: read_keys(fields)?,
            local: IndexDefinitionRequest::read_list(
                fields,
                "LocalSecondaryIndexes",
                "LocalSecondaryIndex",
            )?,
            global: IndexDefinitionRequest::read_list(
                fields,
                "GlobalSecondaryIndexes",
                "GlobalSecondaryIndex",
            )?,
            billing: fields.string("BillingMode")?,
            provisioned: ThroughputParams::provisioned(fields)?,
            on_demand: ThroughputParams::on_demand(fields)?,
            warm: ThroughputParams::warm(fields)?,
            stream: StreamSpecificationRequest::read(fields)?,
            sse: SseSpecificationParam::read(fields, "SSESpecification")?,
            tags: read_tags(fields)?,
            class: fields.string("TableClass")?,
            deletion_protection: fields.boolean("DeletionProtectionEnabled")?,
            policy: fields.string("ResourcePolicy")?,
            of_global_table: ["GlobalTableSourceArn", "GlobalTableSettingsReplicationMode"]
                .into_iter()
                .find(|name| fields.get(name).is_some()),
        })
    }

    /// Validates the request against AWS's model.
    fn check(&self) -> Result<(), ApiError> {
        required_table_name(self.table_name)?;
        let mut violations = ConstraintViolations::new();
        let attributes = ParameterPath::of("AttributeDefinitions");
        violations.required(&attributes, self.attributes.as_ref());
        check_attributes(
            self.attributes.as_deref().unwrap_or_default(),
            &mut violations,
        );
        check_table_name(&mut violations, self.table_name);
        check_billing(self.billing, &mut violations);
        ThroughputParams::check_provisioned(self.provisioned, None, &mut violations);
        let keys = ParameterPath::of("KeySchema");
        check_keys(&keys, self.keys.as_ref(), KEYS_MAX, &mut violations);
        let lists = [
            ("LocalSecondaryIndexes", &self.local, KEYS_MAX),
            ("GlobalSecondaryIndexes", &self.global, GLOBAL_KEYS_MAX),
        ];
        for (name, list, keys_max) in lists {
            IndexDefinitionRequest::check_list(name, list.as_ref(), keys_max, &mut violations);
        }
        StreamSpecificationRequest::check(self.stream.as_ref(), &mut violations);
        SseSpecificationParam::check(self.sse.as_ref(), &mut violations);
        violations.finish()
    }

    /// Builds the requested table's record. Its number is assigned when it is written to the catalog.
    fn record(&self, context: &RequestContext<'_>) -> Result<TableRecord, ApiError> {
        let billing = match self.billing {
            Some("PAY_PER_REQUEST") => TableBillingMode::PayPerRequest,
            _ => TableBillingMode::Provisioned,
        };
        let now = UnixMillis::now();
        let throughput = validation::created(
            ThroughputSettingTarget::Table,
            billing,
            self.provisioned,
            self.on_demand,
            self.warm,
        )?;
        let mut attributes =
            validation::attributes(self.attributes.as_deref().unwrap_or_default())?;
        let keys: Vec<KeySchemaEntry> = self
            .keys
            .iter()
            .flatten()
            .map(KeySchemaElementRequest::element)
            .collect();
        validation::table_keys(&keys, &attributes)?;
        if context.region.is_for_tests {
            self.drop_unused(&mut attributes);
        }
        let unfinished = IndexValidationContext {
            attributes: &attributes,
            keys: &keys,
            billing,
        };
        let indexes =
            validation::indexes(unfinished, self.local.as_deref(), self.global.as_deref())?;
        let class = self.class.map(validation::table_class).transpose()?;
        let sse = self.sse.as_ref().map(|sse| validation::sse(context, sse));
        let mut taps = TableChangeConsumers::default();
        if let Some(stream) = &self.stream
            && let Some(view) = validation::stream_at_creation(stream)?
        {
            taps.begin_stream(view, now);
        }
        self.refuse_global()?;
        // AWS returns the definitions in the order of their names.
        attributes.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(TableRecord {
            number: TableNumber::default(),
            table_id: quorate_base::new_uuid(),
            status: TableStatus::Creating,
            created_at: now,
            attributes,
            keys,
            local_indexes: indexes.local,
            global_indexes: indexes.global,
            last_index: indexes.last,
            billing,
            on_demand_since: (billing == TableBillingMode::PayPerRequest).then_some(now),
            throughput,
            class: class.unwrap_or(TableClass::Standard),
            class_changed_at: None,
            sse_key_arn: sse.transpose()?.flatten(),
            deletion_protection: self.deletion_protection.unwrap_or(false),
            tags: validation::tags(self.tags.as_deref().unwrap_or_default())?,
            ttl: None,
            resource_policy: self.policy.map(validation::policy).transpose()?,
            former_key_regions: Vec::new(),
            contributor_insights: Vec::new(),
            resource_policy_revision: u64::from(self.policy.is_some()),
            taps,
            filling: None,
            global: None,
        })
    }

    /// Drops attribute definitions that no key uses. DynamoDB Local accepts them if the table has an index, and public test suites
    /// send them.
    fn drop_unused(&self, attributes: &mut Vec<AttributeDefinition>) {
        if self.local.is_none() && self.global.is_none() {
            return;
        }
        let indexes = self.local.iter().chain(&self.global).flatten();
        let keys = indexes
            .flat_map(|index| &index.keys)
            .chain(&self.keys)
            .flatten();
        let used: BTreeSet<String> = keys.map(|key| key.element().name).collect();
        attributes.retain(|attribute| used.contains(&attribute.name));
    }

    fn refuse_global(&self) -> Result<(), ApiError> {
        match self.of_global_table {
            Some(name) => Err(ApiError::invalid(format_args!(
                "This region does not offer global tables across accounts: {name} must not be specified"
            ))),
            None => Ok(()),
        }
    }
}

/// `CreateTable`.
pub(super) async fn create(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let (name, record) = requested_table(context, &body.fields())?;
    let record = retry(|| insert(context, name, record.clone(), |_| Txn::new())).await?;
    let table = table_description(context, name, &settled(context, name, record).await?);
    Ok(json!({ "TableDescription": table }))
}

/// The name and the record of the table that these request parameters ask for.
pub(super) fn requested_table<'j>(
    context: &RequestContext<'_>,
    fields: &JsonFields<'j>,
) -> Result<(&'j str, TableRecord), ApiError> {
    let request = CreateTableRequest::read(fields)?;
    fields.all_known()?;
    request.check()?;
    let name = table_of(context, request.table_name.unwrap_or_default())?;
    Ok((name, request.record(context)?))
}

/// Assigns the table its number and writes it to the catalog, unless its name is taken. `with` adds further writes to the
/// transaction.
pub(super) async fn insert(
    context: &RequestContext<'_>,
    name: &str,
    mut record: TableRecord,
    with: impl FnOnce(&TableRecord) -> Txn,
) -> Result<TableRecord, CatalogUpdateError> {
    let catalog = context.catalog();
    let _turn = context.region.numbering.lock().await;
    if catalog.read::<TableRecord>(name).await?.is_some() {
        return Err(CatalogUpdateError::Failed(ApiError::dynamodb(
            "ResourceInUseException",
            format!("Table already exists: {name}"),
        )));
    }
    let counter = catalog.read(TableNumberCounters::ID).await?;
    let txn = record.insertion(name, counter.as_ref(), with);
    let txn = txn.discard::<FailedRestore>(name);
    catalog.commit(txn).await?;
    Ok(record)
}
