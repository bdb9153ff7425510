//! What a run prints and exports, and how it ends.
