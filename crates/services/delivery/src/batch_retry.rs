//! Retries, bisection and partial failures of one batch. Pure.

use serde_json::Value;

use crate::model::EventSourceMapping;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DeliveryBatch<'a> {
    pub(crate) records: &'a [Value],
    /// The invocations that count against `MaximumRetryAttempts`.
    pub(crate) attempts: u64,
}

impl<'a> DeliveryBatch<'a> {
    /// The first record that a function's answer reports as failed. A malformed report fails them all.
    pub(crate) fn first_failure(&self, answer: &[u8]) -> Option<usize> {
        if answer.is_empty() {
            return None;
        }
        let Ok(answer) = serde_json::from_slice::<Value>(answer) else {
            return Some(0);
        };
        let place = |failure: &Value| {
            self.records.iter().position(|record| {
                record["dynamodb"]["SequenceNumber"] == failure["itemIdentifier"]
            })
        };
        match &answer["batchItemFailures"] {
            Value::Null => None,
            Value::Array(failures) => failures
                .iter()
                .map(|failure| place(failure).unwrap_or(0))
                .min(),
            _ => Some(0),
        }
    }

    /// The batches to retry after the Lambda function failed at the record with index `at`, in order. As at AWS, bisecting a batch
    /// does not count as a retry.
    pub(crate) fn after_failure(
        self,
        at: usize,
        mapping: &EventSourceMapping,
    ) -> Vec<DeliveryBatch<'a>> {
        let records = &self.records[at..];
        match (mapping.bisects, at, records.len()) {
            (true, 0, length @ 2..) => records
                .chunks(length.div_ceil(2))
                .map(|records| DeliveryBatch { records, ..self })
                .collect(),
            (true, 1.., _) => vec![DeliveryBatch { records, ..self }],
            _ => vec![DeliveryBatch {
                records,
                attempts: self.attempts + 1,
            }],
        }
    }

    /// How many of the batch's first records are discarded, with AWS's word for the reason.
    pub(crate) fn given_up(
        &self,
        mapping: &EventSourceMapping,
        now_s: u64,
    ) -> (usize, &'static str) {
        if mapping.retries_max.is_some_and(|max| self.attempts > max) {
            return (self.records.len(), "RetryAttemptsExhausted");
        }
        let is_old = |record: &&Value| {
            mapping
                .age_max_s
                .is_some_and(|max| created_s(record) + max < now_s)
        };
        (
            self.records.iter().take_while(is_old).count(),
            "RecordAgeExceeded",
        )
    }
}

pub(crate) fn created_s(record: &Value) -> u64 {
    record["dynamodb"]["ApproximateCreationDateTime"]
        .as_u64()
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn records() -> Vec<Value> {
        (0..3).map(|n| json!({ "dynamodb": { "SequenceNumber": n.to_string(), "ApproximateCreationDateTime": n } })).collect()
    }

    #[test]
    fn the_lowest_reported_record_counts_and_a_bad_report_fails_all() {
        let batch = DeliveryBatch {
            records: &records(),
            attempts: 0,
        };
        for (answer, expected) in [
            ("", None),
            ("null", None),
            (r#"{"batchItemFailures":[]}"#, None),
            (
                r#"{"batchItemFailures":[{"itemIdentifier":"2"},{"itemIdentifier":"1"}]}"#,
                Some(1),
            ),
            (
                r#"{"batchItemFailures":[{"itemIdentifier":"2"},{"id":"1"}]}"#,
                Some(0),
            ),
            ("{", Some(0)),
        ] {
            assert_eq!(batch.first_failure(answer.as_bytes()), expected, "{answer}");
        }
    }

    #[test]
    fn only_the_old_records_of_a_batch_are_given_up() {
        let batch = DeliveryBatch {
            records: &records(),
            attempts: 9,
        };
        assert_eq!(batch.given_up(&EventSourceMapping::default(), 1_000).0, 0);
        assert_eq!(
            batch.given_up(
                &EventSourceMapping {
                    age_max_s: Some(60),
                    ..EventSourceMapping::default()
                },
                62
            ),
            (2, "RecordAgeExceeded")
        );
    }
}
