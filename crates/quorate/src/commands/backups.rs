//! `backups`: a table of restorable times and trial restores.

use quorate_base::UnixMillis;

use crate::cli::BackupsArgs;
use crate::output::{print_json, print_table};
use crate::restorability_status::{self, RestorabilityStatusRow};

/// Shows the automated backups of instances, clusters and tables.
pub(crate) async fn show_backups(args: BackupsArgs) -> anyhow::Result<()> {
    if let Some(place) = &args.archive {
        return super::archive::read_archive(place, &args).await;
    }
    let mut rows = Vec::new();
    for region in args.show.follow_regions()? {
        rows.extend(restorability_status::rows(&region).await?);
    }
    if args.show.json {
        return print_json(&rows);
    }
    print_rows(rows);
    Ok(())
}

fn print_rows(rows: Vec<RestorabilityStatusRow>) {
    let rows = rows.into_iter().map(|row| {
        let time = |millis: Option<UnixMillis>| {
            millis.map_or_else(|| String::from("-"), |at| at.to_string())
        };
        let tested = match (&row.failure, row.proved_at.zip(row.proved_in_ms)) {
            (Some(why), _) => format!("failed: {why}"),
            (None, Some((at, ms))) => format!("{at}, in {} s", ms.div_ceil(1_000)),
            (None, None) => String::from("-"),
        };
        [
            row.id,
            row.engine,
            time(row.earliest),
            time(row.latest),
            tested,
        ]
    });
    print_table(
        [
            "ID",
            "ENGINE",
            "RESTORABLE FROM",
            "TO",
            "LAST RESTORED FOR A TEST",
        ],
        rows.collect(),
    );
}
