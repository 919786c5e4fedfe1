//! `doctor` and `greet`: check what this machine can run, and print how to get started.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use quorate_installation::config::InstallationConfig;
use quorate_installation::host_invitation::load_config;
use quorate_views::doctor::{DoctorFinding, FindingSeverity, examine};

use crate::cli::{DoctorArgs, StartupMessageArgs};
use crate::output::{print_json, say};
use crate::welcome_message;

const POLL_EVERY: Duration = Duration::from_millis(100);

/// Prints the results of `quorate doctor`'s checks. The exit status is 1 if a problem keeps Quorate from working.
pub(crate) async fn doctor(args: DoctorArgs) -> anyhow::Result<ExitCode> {
    let mut config = load_config(&args.data.layout()?, args.config.as_deref())?;
    config.api = args.api.unwrap_or(config.api);
    let findings = examine(&args.data.layout()?, &config).await;
    let count = |level| findings.iter().filter(|f| f.level == level).count();
    let problems = count(FindingSeverity::Problem);
    if args.json {
        print_json(&findings)?;
    } else {
        findings.iter().for_each(show);
        say(match (problems, count(FindingSeverity::Warning)) {
            (0, 0) => "\nThis machine has everything that Quorate needs.",
            (0, _) => "\nQuorate can run here. The warnings say what is missing.",
            _ => "\nQuorate cannot work here until the problems are solved.",
        });
    }
    Ok(ExitCode::from(u8::from(problems > 0)))
}

fn show(finding: &DoctorFinding) {
    let level = match finding.level {
        FindingSeverity::Ok => "ok",
        FindingSeverity::Warning => "warning",
        FindingSeverity::Problem => "PROBLEM",
    };
    say(&format!(
        "{level:<8} {:<12} {}",
        finding.check, finding.found
    ));
    if let Some(remedy) = &finding.remedy {
        say(&format!("{:<21} {remedy}", ""));
    }
}

/// Prints the startup message of a `quorate up` that runs elsewhere, as under systemd.
pub(crate) async fn greet(args: StartupMessageArgs) -> anyhow::Result<()> {
    let config = InstallationConfig::load(args.config.as_deref())?;
    let layout = args.data.layout()?;
    let began = Instant::now();
    let patience = Duration::from_secs(args.wait);
    let greeting = loop {
        match layout.running() {
            Some(running) if running.is_alive() && !running.is_starting => {
                break welcome_message::of_running(&layout, &config, &running.regions, running.api);
            }
            _ if began.elapsed() >= patience => {
                break welcome_message::of_stopped(&layout, &config);
            }
            _ => tokio::time::sleep(POLL_EVERY).await,
        }
    };
    say(&greeting);
    Ok(())
}
