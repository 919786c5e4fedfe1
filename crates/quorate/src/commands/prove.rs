//! `prove`: break each service under load, and print what clients measured.

use std::fs::OpenOptions;
use std::io::{IsTerminal, Write};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use comfy_table::Table;
use comfy_table::presets::NOTHING;

use quorate_drills::{COLUMNS, EXIT_NOT_RUN, ProveResults, ProveScenario};
use quorate_installation::config::InstallationConfig;
use quorate_live::prove::ScenarioRunner;

use crate::cli::ProveArgs;
use crate::output::{print_json, say};
use crate::shutdown;

/// The width of the table where no terminal says otherwise.
const WIDTH: usize = 120;
/// The number of leading text columns in the results table of `quorate prove`. The other columns are numeric.
const WORDY: usize = 3;

/// Runs `quorate prove`. Its exit status: 0 when every promise held, 1 when one broke, 2 when a scenario could not be run.
pub(crate) async fn prove(args: ProveArgs) -> ExitCode {
    ExitCode::from(run(&args).await.unwrap_or_else(|why| {
        complain(&why);
        EXIT_NOT_RUN
    }))
}

fn complain(why: &anyhow::Error) {
    let _ = writeln!(std::io::stderr(), "quorate: {why:#}");
}

async fn run(args: &ProveArgs) -> anyhow::Result<u8> {
    let config = InstallationConfig::load(args.config.as_deref())?;
    ensure!(
        config.archive.is_none(),
        "the temporary regions would leave their backups in your archive: use a configuration without `archive`"
    );
    if let Some(page) = &args.html {
        // Do not truncate yet: an earlier report stays until the new one is ready.
        let opened = OpenOptions::new().create(true).append(true).open(page);
        opened.with_context(|| cannot_write(page))?;
    }
    let is_wanted = |row: &ProveScenario| args.only.is_empty() || args.only.contains(row);
    let rows: Vec<ProveScenario> = ProveScenario::ALL.into_iter().filter(is_wanted).collect();
    let phase = Duration::from_secs(args.seconds);
    let mut prover =
        ScenarioRunner::new(config, args.config.clone(), phase, shutdown::on_signals()?);
    let removed = prover.run(&rows).await;
    let proof = ProveResults::new(setting(args.seconds)?, prover.into_reports());
    if args.json {
        print_json(&proof)?;
    } else {
        say(&text(&proof, width()));
    }
    let saved = args.html.as_deref().map_or(Ok(()), |page| {
        std::fs::write(page, proof.html()).with_context(|| cannot_write(page))
    });
    let mut status = proof.exit_status();
    for why in [removed, saved].into_iter().filter_map(Result::err) {
        complain(&why);
        // A violated guarantee's exit status takes precedence over a failure to clean up or to save the report.
        status = if status == 0 { EXIT_NOT_RUN } else { status };
    }
    Ok(status)
}

fn cannot_write(page: &Path) -> String {
    format!("cannot write the page {}", page.display())
}

fn setting(seconds: u64) -> anyhow::Result<String> {
    let is_debug = cfg!(debug_assertions);
    Ok(format!(
        "Quorate {}{} ran on {} processors on {}, with phases of {seconds} s.",
        env!("CARGO_PKG_VERSION"),
        if is_debug { " (a debug build)" } else { "" },
        std::thread::available_parallelism()?,
        jiff::Timestamp::now().strftime("%Y-%m-%d at %H:%M UTC"),
    ))
}

/// The terminal's width in columns. It is read with `stty`, because making the system call directly needs unsafe code.
fn width() -> usize {
    let of_terminal = || {
        std::io::stdout().is_terminal().then_some(())?;
        let mut stty = Command::new("stty");
        let size = stty.arg("size").stdin(Stdio::inherit()).output().ok()?;
        let size = String::from_utf8(size.stdout).ok()?;
        Some(size.split_whitespace().nth(1)?.to_owned())
    };
    let columns = std::env::var("COLUMNS").ok().or_else(of_terminal);
    let columns = columns.and_then(|columns| columns.parse().ok());
    columns.filter(|columns| *columns > 0).unwrap_or(WIDTH)
}

/// Formats the results of `quorate prove` as a table with notes.
fn text(proof: &ProveResults, width: usize) -> String {
    let wide = table(proof, 1);
    let fits = wide.lines().all(|line| line.len() <= width);
    let table = if fits { wide } else { table(proof, WORDY) };
    let mut lines = vec![String::new(), table, String::new()];
    lines.extend(proof.footnotes());
    lines.extend([proof.setting.clone(), proof.summary().to_owned()]);
    lines.join("\n")
}

/// Formats the results. The first `stacked` columns are merged into one, a line each. Numeric headings take a line for each word.
fn table(proof: &ProveResults, stacked: usize) -> String {
    let stack = |cells: &[String]| {
        let (first, rest) = cells.split_at(stacked);
        [&[first.join("\n  ")], rest].concat()
    };
    let mut headings = COLUMNS.map(str::to_owned);
    for heading in &mut headings[WORDY..] {
        *heading = heading.replace(' ', "\n");
    }
    let mut table = Table::new();
    table
        .load_style(NOTHING)
        .set_header(stack(&headings))
        .add_rows(proof.rows.iter().map(|row| stack(&row.cells())));
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}

#[cfg(test)]
mod tests {
    use quorate_drills::{ScenarioMeasurements, ScenarioReport};

    use super::*;

    #[test]
    fn the_table_fits_wide_and_narrow_terminals_with_all_its_cells() {
        let measured = |row| {
            let mut report = ScenarioReport::not_run(row, String::new());
            report.measured = Some(ScenarioMeasurements {
                without_writes_us: 12_300_000,
                acknowledged: 12_000,
                lost: 600,
                may_lose: true,
                reads: 1_200,
                stale_reads: 600,
                may_be_stale: true,
                lag_p99_us: 12_300_000,
                lag_max_us: 12_300_000,
            });
            report
        };
        let proof = ProveResults::new(String::new(), ProveScenario::ALL.map(measured).into());
        for (width, is_one_line) in [(120, true), (80, false)] {
            let text = text(&proof, width);
            assert!(text.lines().all(|line| line.len() <= width), "{text}");
            assert!(
                proof
                    .rows
                    .iter()
                    .flat_map(ScenarioReport::cells)
                    .all(|cell| text.contains(&cell))
            );
            let first = text.lines().find(|line| line.starts_with("RDS Multi-AZ"));
            assert_eq!(first.unwrap().contains("synchronous"), is_one_line);
        }
    }
}
