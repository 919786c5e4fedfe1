//! `health` and `reset`: the API's two calls that need no key.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, bail};
use http::{Method, StatusCode};

use quorate_gateway::front_door::RESET_PATH;
use quorate_installation::unsigned_client::{call_unsigned, check_health};

use crate::cli::DataFolderOption;
use crate::output::say;

const RESET_TIMEOUT: Duration = Duration::from_secs(600);

/// Fails unless the API is ready. It also tries test mode's folder, since an image's health check cannot know its container's
/// mode.
pub(crate) async fn health(data: DataFolderOption) -> anyhow::Result<()> {
    check_health(
        api_of(&data)
            .or_else(|why| api_of(&DataFolderOption { test: true, ..data }).map_err(|_| why))?,
    )
    .await?;
    say("The API is ready.");
    Ok(())
}

/// Resets a region in test mode, and waits until the empty region is ready.
pub(crate) async fn reset(data: DataFolderOption) -> anyhow::Result<()> {
    let api = api_of(&DataFolderOption { test: true, ..data })?;
    match call_unsigned(api, Method::POST, RESET_PATH, RESET_TIMEOUT)
        .await?
        .status()
    {
        StatusCode::OK => say("The region is reset."),
        StatusCode::FORBIDDEN => {
            bail!("only a region of `quorate up --test` can be reset: nothing was changed")
        }
        other => bail!("the reset has failed ({other}): the output of `quorate up` says why"),
    }
    Ok(())
}

fn api_of(data: &DataFolderOption) -> anyhow::Result<SocketAddr> {
    let layout = data.layout()?;
    let running = layout.running().filter(|running| running.is_alive());
    Ok(running
        .with_context(|| format!("Quorate does not run on {}", layout.root().display()))?
        .api)
}
