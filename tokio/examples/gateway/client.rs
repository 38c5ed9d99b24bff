//! The smallest HTTP client that will do: `GET` in HTTP/1.0, without passing headers on. Replace it with your own.

use std::net::SocketAddr;
use std::time::Duration;

use axum::http::StatusCode;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Outcome;

/// The longest response, in bytes.
const RESPONSE_MAX: u64 = 16 << 20;

/// Requests a path, and returns the status and the body of the response.
pub async fn get(addr: SocketAddr, path: &str, within: Duration) -> Outcome<(StatusCode, Vec<u8>)> {
    let mut response =
        timeout(within, exchange(addr, path)).await.map_err(|_| format!("no answer in {within:?}"))??;
    let head = response.windows(4).position(|bytes| bytes == b"\r\n\r\n").ok_or("the answer is not HTTP")?;
    let status = response[..head].split(u8::is_ascii_whitespace).nth(1).ok_or("the answer has no status")?;
    Ok((StatusCode::from_bytes(status)?, response.split_off(head + 4)))
}

async fn exchange(addr: SocketAddr, path: &str) -> Outcome<Vec<u8>> {
    let mut stream = TcpStream::connect(addr).await?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {addr}\r\n\r\n").as_bytes()).await?;
    let mut response = Vec::new();
    if stream.take(RESPONSE_MAX + 1).read_to_end(&mut response).await? as u64 > RESPONSE_MAX {
        return Err(format!("the answer has more than {RESPONSE_MAX} bytes").into());
    }
    Ok(response)
}
