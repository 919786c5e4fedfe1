//! Tests of the segment store as a whole.

mod appends;
mod damage;
mod fixture;
mod layers;
mod model;
mod opened;
mod pages;
mod rebuild_and_scrub;
mod space_reclamation;
mod throttle;
mod truncation;
