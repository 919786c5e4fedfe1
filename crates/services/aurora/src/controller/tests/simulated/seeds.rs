//! `SEEDS=n` runs more seeds, and `FROM=n` others.

use super::simulation::run_seed;
use super::storage::{GuaranteeViolation, InjectedBug};

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |number| number.parse().unwrap())
}

#[tokio::test]
async fn every_promise_is_kept_in_every_seed() {
    let from = number("FROM", 1);
    let mut epochs = 0;
    let mut promotions = 0;
    let mut pauses = 0;
    for seed in from..from + number("SEEDS", 30) {
        let storage = run_seed(seed, None)
            .await
            .unwrap_or_else(|breach| panic!("seed {seed}: {breach:?}"));
        epochs += storage.opened.len();
        promotions += storage.promotions;
        pauses += storage.pauses;
    }
    eprintln!("{epochs} epochs, {promotions} readers promoted running, {pauses} pauses");
}

#[tokio::test]
async fn the_same_seed_is_the_same_run() {
    let one = run_seed(3, None).await.unwrap();
    let other = run_seed(3, None).await.unwrap();
    assert_eq!((one.opened, one.rows), (other.opened, other.rows));
}

async fn first_breach(broken: InjectedBug) -> Option<GuaranteeViolation> {
    for seed in 1..100 {
        if let Err(breach) = run_seed(seed, Some(broken)).await {
            return Some(breach);
        }
    }
    None
}

#[tokio::test]
async fn each_broken_rule_is_caught() {
    assert!(matches!(
        first_breach(InjectedBug::Claim).await,
        Some(GuaranteeViolation::OpenedTwice(_))
    ));
    assert_eq!(
        first_breach(InjectedBug::Tail).await,
        Some(GuaranteeViolation::Lost)
    );
    assert_eq!(
        first_breach(InjectedBug::Seal).await,
        Some(GuaranteeViolation::NotDurable)
    );
}
