//! Runs the sinks, as a command or inside an observer.
