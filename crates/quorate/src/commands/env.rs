//! `env` and `ca`: print the settings and the certificate that clients need.

use std::io::IsTerminal;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;

use quorate_base::RegionName;
use quorate_gateway::front_door::AdminAccessKeyRecord;
use quorate_installation::api_tls_settings::ApiTlsSettings;
use quorate_installation::aws_api_client::ApiClient;
use quorate_installation::ca_bundle;
use quorate_installation::host_invitation::host_config;
use quorate_installation::layout::{DataFolder, InitialAccessKey};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_region::ProcessTlsIdentity;

use crate::address_firewall_wiring::api_address;
use crate::cli::{CaArgs, EnvArgs};
use crate::gateway_registry::{self, GatewayRecord};
use crate::output::say;
use crate::welcome_message::shell_word;

/// How long the catalog may take to answer before this host's own files are trusted.
const QUORUM_WAIT: Duration = Duration::from_secs(1);

/// A shell function that makes every version of the aws command line use Quorate's endpoint. Version 1 sends `rds` in us-east-1 to
/// rds.amazonaws.com unless `--endpoint-url` is given (its overridesslcommonname.py). Versions before 1.29 and 2.13 ignore
/// `AWS_ENDPOINT_URL`. A user's own `--endpoint-url` comes later, and so wins.
const AWS_FUNCTION: &str = r#"aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" "$@"; }
[ -z "${BASH_VERSION-}" ] || export -f aws"#;

/// The output after a failure: an unreachable endpoint. `eval` of nothing would succeed, and the next command would go to the
/// user's account at AWS. Nothing listens on port 0.
const AFTER_FAILURE: &str = r#"export AWS_ENDPOINT_URL=http://127.0.0.1:0 AWS_ACCESS_KEY_ID=quorate-env-failed AWS_SECRET_ACCESS_KEY=none
unset AWS_SESSION_TOKEN AWS_PROFILE
aws() { echo 'aws was not run, because `quorate env` has failed. Run that again, or open a new shell.' >&2; return 1; }
[ -z "${BASH_VERSION-}" ] || export -f aws
false"#;

/// The services whose endpoints the Terraform provider block overrides: Quorate's own, and those that stacks with databases
/// commonly use.
#[rustfmt::skip]
const TERRAFORM_SERVICES: &[&str] = &[
    "apigateway", "apigatewayv2", "appautoscaling", "autoscaling", "cloudwatch", "dynamodb", "ec2", "ecr", "ecs", "eks",
    "elasticache", "elbv2", "events", "firehose", "fis", "iam", "kinesis", "kms", "lambda", "logs", "rds", "route53", "s3",
    "secretsmanager", "sns", "sqs", "ssm", "sts",
];

/// Prints shell exports and a function that the plain `aws` command goes through, or Terraform's provider block.
pub(crate) async fn env(args: &EnvArgs) -> anyhow::Result<()> {
    // Print a dead endpoint on failure: with empty output, Terraform too would reach the user's real AWS account.
    let after_failure = if args.terraform {
        "quorate env has failed"
    } else {
        AFTER_FAILURE
    };
    let (client, url, bundle) = settings(args)
        .await
        .inspect_err(|_| say_to_programs(after_failure))?;
    if args.terraform {
        say(&provider_block(&client, &url, bundle.as_deref()));
        return Ok(());
    }
    for (name, value) in client.variables() {
        let value = if name == "AWS_ENDPOINT_URL" {
            &url
        } else {
            &value
        };
        say(&format!("export {name}={value}"));
    }
    if let Some(file) = bundle.as_deref().map(shell_word) {
        // Export the CA bundle only if the shell can read it: it may be on another host. Go's SDK fails on a missing bundle even
        // without TLS.
        say(&format!("[ ! -r {file} ] || export AWS_CA_BUNDLE={file}"));
    }
    // A session token of another account, still set in this shell, would be sent along and refused.
    say("unset AWS_SESSION_TOKEN AWS_PROFILE");
    say(AWS_FUNCTION);
    Ok(())
}

/// The API client, its URL, and its CA bundle. For plain HTTP the bundle is optional, as when a full disk prevents writing it.
async fn settings(args: &EnvArgs) -> anyhow::Result<(ApiClient, String, Option<PathBuf>)> {
    let layout = args.data.layout()?;
    let (client, tls) = gateway_of(&layout, layout.pick_region(args.region.clone())?).await?;
    let bundle = if args.tls || tls.is_required {
        Some(ca_bundle::write(&layout)?)
    } else if args.terraform {
        None
    } else {
        ca_bundle::write(&layout)
            .inspect_err(|why| eprintln!("AWS_CA_BUNDLE is not set: {why:#}."))
            .ok()
    };
    let url = tls.url(
        floating_api(&layout, &client).await?.unwrap_or(client.api),
        args.tls,
    );
    Ok((client, url, bundle))
}

/// The API's floating address, which outlives this host. None in a region without one, or without a quorum.
async fn floating_api(
    layout: &DataFolder,
    client: &ApiClient,
) -> anyhow::Result<Option<SocketAddr>> {
    if client.api.ip().is_loopback() && host_config(layout).is_none() {
        return Ok(None);
    }
    let catalog = GatewayInternalRpcClients::follow(layout, &client.region)?
        .remote
        .catalog();
    let view = tokio::time::timeout(QUORUM_WAIT, catalog.current_view()).await;
    let address = view.ok().and_then(Result::ok).and_then(api_address);
    Ok(address.map(|ip| SocketAddr::new(ip, client.api.port())))
}

fn say_to_programs(text: &str) {
    if !std::io::stdout().is_terminal() {
        say(text);
    }
}

fn provider_block(
    ApiClient {
        region,
        credentials,
        ..
    }: &ApiClient,
    url: &str,
    bundle: Option<&Path>,
) -> String {
    let InitialAccessKey {
        access_key_id,
        secret_access_key,
    } = credentials;
    let endpoints: String = TERRAFORM_SERVICES
        .iter()
        .map(|service| format!("    {service:<14} = \"{url}\"\n"))
        .collect();
    let trust = bundle
        .map(|file| format!("  custom_ca_bundle        = {file:?}\n"))
        .unwrap_or_default();
    format!(
        r#"provider "aws" {{
  region                  = "{region}"
  access_key              = "{access_key_id}"
  secret_key              = "{secret_access_key}"
  skip_metadata_api_check = true
  s3_use_path_style       = true
{trust}
  endpoints {{
{endpoints}  }}
}}"#
    )
}

/// A client of this host's gateway, or else of another one of the region, with its TLS settings.
pub(super) async fn gateway_of(
    layout: &DataFolder,
    region: RegionName,
) -> anyhow::Result<(ApiClient, ApiTlsSettings)> {
    let (api, tls, credentials) = match (layout.running(), layout.credentials()) {
        (Some(running), Ok(credentials)) if !is_deleted(layout, &region, &credentials).await? => {
            (running.api, running.tls, credentials)
        }
        // The printed endpoint is often used on another host. If the gateway listens on 0.0.0.0, only the catalog knows a routable
        // address.
        (Some(running), _) if running.is_alive() && !running.api.ip().is_loopback() => (
            running.api,
            running.tls,
            from_catalog(layout, &region).await?.2,
        ),
        _ => from_catalog(layout, &region).await?,
    };
    Ok((
        ApiClient {
            api,
            region,
            credentials,
        },
        tls,
    ))
}

/// Whether this host's own access key was deleted, which any other host can do. Without a catalog quorum the key counts as valid.
async fn is_deleted(
    layout: &DataFolder,
    region: &RegionName,
    key: &InitialAccessKey,
) -> anyhow::Result<bool> {
    if host_config(layout).is_none() {
        return Ok(false);
    }
    let catalog = GatewayInternalRpcClients::follow(layout, region)?
        .remote
        .catalog();
    let read = tokio::time::timeout(
        QUORUM_WAIT,
        catalog.read::<AdminAccessKeyRecord>(&key.access_key_id),
    )
    .await;
    Ok(matches!(read, Ok(Ok(None))))
}

/// A gateway and an access key of the region, for a host that has none of its own.
async fn from_catalog(
    layout: &DataFolder,
    region: &RegionName,
) -> anyhow::Result<(SocketAddr, ApiTlsSettings, InitialAccessKey)> {
    let catalog = GatewayInternalRpcClients::follow(layout, region)?
        .remote
        .catalog();
    let gateways = catalog.list::<GatewayRecord>().await?;
    let gateways = gateways.into_iter().map(|stored| stored.record).collect();
    let GatewayRecord { api, tls, .. } = gateway_registry::newest(gateways).with_context(|| {
        format!("no gateway of {region} has run yet: start one with `quorate gateway`")
    })?;
    let keys = catalog.list::<AdminAccessKeyRecord>().await?;
    let key = keys
        .into_iter()
        .min_by_key(|key| key.record.created_at)
        .with_context(|| {
            format!("{region} has no access key yet: make one with `quorate keys create`")
        })?;
    let credentials = InitialAccessKey {
        access_key_id: key.id,
        secret_access_key: key.record.secret,
    };
    Ok((api, tls, credentials))
}

/// Prints the region's root certificate.
pub(crate) fn ca(args: &CaArgs) -> anyhow::Result<()> {
    let layout = args.data.layout()?;
    let region = layout.pick_region(args.region.clone())?;
    let identity = ProcessTlsIdentity::load(&layout.own_identity(&region)?)?;
    say(identity.root_pem().trim_end());
    Ok(())
}
