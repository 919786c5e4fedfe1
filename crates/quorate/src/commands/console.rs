//! `console`: a link that opens the console in a browser.

use std::process::{Command, Stdio};

use anyhow::Context;

use quorate_console::LoginTicket;
use quorate_installation::aws_api_client::UnsignedRegionApiCall;
use quorate_installation::layout::DataFolder;
use quorate_region::write_secret;

use super::env::gateway_of;
use crate::cli::ConsoleArgs;
use crate::output::say;

/// Prints a sign-in link to the web console, and opens it if there is a browser.
pub(crate) async fn console(args: ConsoleArgs) -> anyhow::Result<()> {
    let layout = args.data.layout()?;
    let (mut client, mut tls) = gateway_of(&layout, layout.pick_region(None)?).await?;
    if let Some(id) = &args.key {
        client.credentials = super::keys::of_user(&layout, &client.region, id).await?;
    }
    // Prefer this host's gateway: other gateways serve the console to its browser only if they are configured to.
    if let Some(running) = layout.running() {
        (client.api, tls) = (running.api, running.tls);
    }
    let api = client.api;
    let answer = client
        .call(UnsignedRegionApiCall::console_ticket())
        .await
        .with_context(|| {
            format!("the gateway at {api} gave no link (`quorate doctor` shows whether it runs)")
        })?;
    let LoginTicket { ticket, valid_s } = serde_json::from_slice(&answer)?;
    // Put the sign-in ticket in the URL's fragment: browsers do not send that, so it reaches no log.
    let link = format!("{}/#ticket={ticket}", tls.url(api, args.tls));
    say(&link);
    eprintln!("This link works once, within {} minutes.", valid_s / 60);
    if !args.no_open
        && let Err(error) = open(&layout, &link)
    {
        eprintln!("Open it in your browser. Quorate could not: {error:#}.");
    }
    Ok(())
}

fn open(layout: &DataFolder, link: &str) -> anyhow::Result<()> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let browser = match variable("BROWSER") {
        Some(browser) => browser,
        None => {
            let display = variable("DISPLAY").or_else(|| variable("WAYLAND_DISPLAY"));
            display.context("this session has no display")?;
            "xdg-open".into()
        }
    };
    // Every OS user can read a process's arguments, so give the browser a private file that redirects to the secret link.
    let file = layout.root().join("console.html");
    let page = format!("<!doctype html><meta http-equiv=refresh content=\"0;url={link}\">\n");
    write_secret(&file, page.as_bytes())?;
    let mut command = Command::new(&browser);
    command
        .arg(file)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let started = command.spawn().map(drop);
    started.with_context(|| format!("{} does not start", browser.display()))
}
