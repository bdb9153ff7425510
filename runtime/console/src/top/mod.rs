//! The full-screen view of `regatta top`.
//!
//! | File | Its one job |
//! |---|---|
//! | `sample` | asks the nodes for what is shown |
//! | `screen` | what is selected, and what keys do |
//! | `draw` | the layout |
//! | `terminal` | connects these to the terminal |

mod draw;
mod sample;
mod screen;
mod terminal;

pub use screen::Screen;
pub(crate) use terminal::show;
