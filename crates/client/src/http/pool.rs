//! A connection pool that can be emptied. reqwest offers no way to close a connection, or to ask for a new one.

use parking_lot::Mutex;
use reqwest::{Method, RequestBuilder, Url};

use crate::ClientError;

type Built = Result<reqwest::Client, ClientError>;

pub(crate) struct Pool {
    current: Mutex<reqwest::Client>,
    build: Box<dyn Fn() -> Built + Send + Sync>,
}

impl Pool {
    pub(crate) fn new(build: impl Fn() -> Built + Send + Sync + 'static) -> Result<Pool, ClientError> {
        Ok(Pool { current: Mutex::new(build()?), build: Box::new(build) })
    }

    pub(crate) fn request(&self, method: Method, url: Url) -> RequestBuilder {
        let current = self.current.lock().clone();
        current.request(method, url)
    }

    /// Makes later requests use new connections. Requests in flight keep theirs.
    pub(crate) fn clear(&self) {
        // The system's certificates may have become unreadable. The old pool is then better than none.
        if let Ok(empty) = (self.build)() {
            *self.current.lock() = empty;
        }
    }
}
