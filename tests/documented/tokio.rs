//! A frame for the blocks of the documents that use tokio. `.ci/documented` fills it.

// Block 2 of docs/testing.md

#[expect(dead_code, reason = "the program names addresses of other hosts, so it is only compiled")]
mod readme {
    // Block 2 of tokio/README.md
}
