//! Commits several replicated transactions at once. With an fsync for each, one applier session never catches up with a source that
//! has many clients.

use futures_util::FutureExt;

use super::binlog_stream::ExternalSourceBinlogStream;
use super::stop_reason::ExternalReplicationStopReason;
use super::translate::{BinlogToSqlTranslator, ExternalBinlogApplyStep};

const BYTES_MAX: usize = 128 << 10;

/// Translates the binlog events that have already arrived, and merges their transactions into the batch `steps`.
pub(super) fn read_ahead(
    log: &mut ExternalSourceBinlogStream,
    translator: &mut BinlogToSqlTranslator,
    mut steps: Vec<ExternalBinlogApplyStep>,
) -> Result<Vec<ExternalBinlogApplyStep>, ExternalReplicationStopReason> {
    let mut bytes = 0;
    while bytes < BYTES_MAX
        && let Some(event) = log.next().now_or_never().transpose()?
    {
        bytes += event.data().len();
        steps.extend(translator.take(&event)?);
    }
    Ok(merge(steps))
}

/// Merges consecutive row-only transactions by dropping the commits between them. Other transactions may commit or roll back
/// implicitly, and stay separate.
fn merge(steps: Vec<ExternalBinlogApplyStep>) -> Vec<ExternalBinlogApplyStep> {
    let mut merged = Vec::new();
    let mut follows_rows = false;
    let mut transaction = Vec::new();
    for step in steps {
        transaction.push(step);
        if matches!(transaction.last(), Some(ExternalBinlogApplyStep::Commit(_))) {
            let is_rows = has_only_rows(&transaction);
            if follows_rows && is_rows {
                merged.pop();
            }
            follows_rows = is_rows;
            merged.append(&mut transaction);
        }
    }
    merged.append(&mut transaction);
    merged
}

fn has_only_rows(transaction: &[ExternalBinlogApplyStep]) -> bool {
    let is_rows = |step: &ExternalBinlogApplyStep| matches!(step, ExternalBinlogApplyStep::Run(sql) if sql.starts_with(b"BINLOG "));
    matches!(transaction, [ExternalBinlogApplyStep::Begin, body @ .., ExternalBinlogApplyStep::Commit(_)] if body.iter().all(is_rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(letters: &str) -> Vec<ExternalBinlogApplyStep> {
        let step = |letter| match letter {
            '(' => ExternalBinlogApplyStep::Begin,
            ')' => ExternalBinlogApplyStep::Commit(Default::default()),
            'r' => ExternalBinlogApplyStep::Run("BINLOG ''".into()),
            'n' => ExternalBinlogApplyStep::Nontransactional,
            _ => ExternalBinlogApplyStep::Run("ROLLBACK".into()),
        };
        letters.chars().map(step).collect()
    }

    #[test]
    fn only_whole_transactions_of_rows_share_a_commit() {
        assert_eq!(merge(steps("(r)(rr)(r)")), steps("(r(rr(r)"));
        for apart in ["r)(r)(r", "(r)(rx)(r)", "(r)x(r)", "(r)(rn)(r)"] {
            assert_eq!(merge(steps(apart)), steps(apart));
        }
    }
}
