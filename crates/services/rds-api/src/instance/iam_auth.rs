//! `EnableIAMDatabaseAuthentication`: whether users may log in with IAM tokens.

use crate::engines::AvailableEngines;
use crate::{RequestContext, Result, refused};

const NAME: &str = "EnableIAMDatabaseAuthentication";

/// Refuses to enable IAM authentication for an engine version if a host that could run it cannot check tokens.
pub(crate) async fn check(context: &RequestContext<'_>, engine_version: &str) -> Result<()> {
    if context.params.boolean(NAME)? != Some(true) {
        return Ok(());
    }
    match AvailableEngines::read(context)
        .await?
        .without_tokens(engine_version)
    {
        Some(why) => refused(format!(
            "{NAME} is not offered for this engine version here. {why}"
        )),
        None => Ok(()),
    }
}
