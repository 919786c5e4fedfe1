//! Tests of the segment store as a whole.

mod copies;
mod damage;
mod fixture;
mod layers;
mod model;
mod opened;
mod pace;
mod pages;
mod space;
mod truncation;
mod writing;
