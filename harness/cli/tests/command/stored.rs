//! Results that earlier and later releases stored, and the command lines of earlier releases.
