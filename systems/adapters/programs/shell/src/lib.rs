//! Makes a program of a storage engine.
