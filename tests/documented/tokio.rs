//! A frame for the blocks of the documents that use tokio. `.ci/documented` fills it.

// Block 2 of docs/testing.md at 55553646

#[expect(dead_code, reason = "the program names addresses of other hosts, so it is only compiled")]
mod readme {
    // Block 2 of tokio/README.md at 55553646
    // Block 1 of tokio/README.md at 2fa7b362
}
