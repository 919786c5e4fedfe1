//! Wires test mode into a gateway, including the reset that deletes one access key's tables.

use quorate_dynamodb::api::table_prefix;
use quorate_gateway::front_door::{DeleteAccessKeyTablesFn, TestMode};
use quorate_installation::config::InstallationConfig;
use quorate_sdk::{ApiError, DelegatedIdentity, RegionApiClient};
use quorate_wire::in_process_client::texts;
use serde_json::json;

/// The gateway's support for test mode; none outside of test mode.
pub(crate) fn test_mode(
    config: &InstallationConfig,
    clients: Vec<RegionApiClient>,
) -> Option<TestMode> {
    config.is_for_tests.then(|| TestMode {
        account: config.account_id.clone(),
        regions: clients.iter().map(|client| client.region.clone()).collect(),
        runtime: tokio::runtime::Handle::current(),
        reset_key: config.tables_per_key.then(|| -> DeleteAccessKeyTablesFn {
            Box::new(move |key| Box::pin(reset(clients.clone(), key)))
        }),
    })
}

async fn reset(clients: Vec<RegionApiClient>, key: String) -> Result<(), String> {
    table_prefix(&key)
        .ok_or("An empty key, or one that begins with AKIA or ASIA, has no tables of its own.")?;
    for client in clients {
        delete_tables(&client.acting_as(DelegatedIdentity::authorized(&key)))
            .await
            .map_err(|error| error.to_string())?;
    }
    Ok(())
}

async fn delete_tables(client: &RegionApiClient) -> Result<(), ApiError> {
    let mut input = json!({});
    loop {
        let page = client.call("dynamodb", "ListTables", &input).await?;
        for name in texts(&page, "TableNames") {
            let table = json!({ "TableName": name });
            if client.call("dynamodb", "DescribeTable", &table).await?["Table"]["DeletionProtectionEnabled"]
                == true
            {
                client
                    .call(
                        "dynamodb",
                        "UpdateTable",
                        &json!({ "TableName": name, "DeletionProtectionEnabled": false }),
                    )
                    .await?;
            }
            client.call("dynamodb", "DeleteTable", &table).await?;
        }
        let Some(last) = page.get("LastEvaluatedTableName") else {
            return Ok(());
        };
        input["ExclusiveStartTableName"] = last.clone();
    }
}
