//! Traces as a collector gets them: by OTLP, in the official protobuf types.

mod collector;
mod processes;
mod servers;
mod shop;
