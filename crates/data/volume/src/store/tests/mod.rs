//! Tests of the segment store as a whole.

mod appends;
mod background_throttle;
mod cow_clones;
mod damage;
mod fixture;
mod log_trimming;
mod model;
mod opened;
mod pages;
mod rebuild_and_scrub;
mod space_reclamation;
