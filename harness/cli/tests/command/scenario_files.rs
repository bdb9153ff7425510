//! The limits of a scenario file, and the words of earlier releases.
