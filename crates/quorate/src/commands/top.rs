//! `top`: the load and the sessions of a DB instance.

use std::io::IsTerminal;
use std::time::Duration;

use anyhow::Context;
use quorate_insights::{InsightsRegionDependencies, LoadOverview};

use crate::cli::TopArgs;
use crate::monitoring_wiring::insights_of;
use crate::output::{print_json, print_table, say};

const REFRESH_EVERY: Duration = Duration::from_secs(2);
const ROWS_MAX: usize = 10;
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// Runs `quorate top`, which shows a DB instance's load and sessions, or ends one session. It keeps refreshing in a terminal, and
/// otherwise prints once.
pub(crate) async fn top(args: TopArgs) -> anyhow::Result<()> {
    let region = region_of(&args).await?;
    if let Some(session) = args.end {
        region
            .end_session(&region.instance(&args.instance).await?, session, None)
            .await?;
        say(&format!("Session {session} was ended."));
        return Ok(());
    }
    loop {
        let overview = region
            .overview(&region.instance(&args.instance).await?, args.seconds)
            .await?;
        if args.show.json {
            return print_json(&overview);
        }
        if !std::io::stdout().is_terminal() {
            print(&overview);
            return Ok(());
        }
        say(CLEAR_SCREEN);
        print(&overview);
        tokio::time::sleep(REFRESH_EVERY).await;
    }
}

async fn region_of(args: &TopArgs) -> anyhow::Result<InsightsRegionDependencies> {
    let mut refusal = None;
    for region in args.show.follow_regions()?.iter().map(insights_of) {
        match region.instance(&args.instance).await {
            Ok(_) => return Ok(region),
            Err(why) => refusal = Some(why),
        }
    }
    Err(refusal.context("there is no region")?.into())
}

/// Sanitizes and truncates client-controlled text for the terminal.
fn plain(text: &str, chars_max: usize) -> String {
    text.chars()
        .take(chars_max)
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}

fn print(overview: &LoadOverview) {
    overview
        .findings
        .iter()
        .for_each(|finding| say(&plain(finding, 400)));
    for (title, shares) in [
        ("WAIT", &overview.waits),
        ("STATEMENT", &overview.statements),
    ] {
        say("");
        print_table(
            ["LOAD", title],
            shares
                .iter()
                .take(ROWS_MAX)
                .map(|it| [format!("{:.2}", it.load), plain(&it.name, 110)])
                .collect(),
        );
    }
    say("");
    let rows = overview.sessions.iter().take(ROWS_MAX).map(|it| {
        [
            it.id.to_string(),
            plain(&it.user, 20),
            format!("{:.0}", it.seconds),
            plain(&it.wait, 30),
            Vec::from_iter(it.blocked_by.iter().take(3).map(u64::to_string)).join(" "),
            plain(&it.statement, 60),
        ]
    });
    print_table(
        [
            "SESSION",
            "USER",
            "SECONDS",
            "WAIT",
            "BLOCKED BY",
            "STATEMENT",
        ],
        rows.collect(),
    );
}
