//! A set of futures that does not depend on the order in which they are woken.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::Stream;

/// Like the type of this name in `futures_util`, but always polls its futures in the order in which they were added.
pub(crate) struct FuturesUnordered<F>(Vec<Pin<Box<F>>>);

impl<F> FuturesUnordered<F> {
    pub(crate) fn push(&mut self, future: F) {
        self.0.push(Box::pin(future));
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

impl<F> Default for FuturesUnordered<F> {
    fn default() -> Self {
        FuturesUnordered(Vec::new())
    }
}

impl<F> Extend<F> for FuturesUnordered<F> {
    fn extend<I: IntoIterator<Item = F>>(&mut self, futures: I) {
        self.0.extend(futures.into_iter().map(Box::pin));
    }
}

impl<F> FromIterator<F> for FuturesUnordered<F> {
    fn from_iter<I: IntoIterator<Item = F>>(futures: I) -> Self {
        FuturesUnordered(futures.into_iter().map(Box::pin).collect())
    }
}

impl<F: Future> Stream for FuturesUnordered<F> {
    type Item = F::Output;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<F::Output>> {
        let futures = &mut self.get_mut().0;
        for (index, future) in futures.iter_mut().enumerate() {
            if let Poll::Ready(output) = future.as_mut().poll(context) {
                drop(futures.remove(index));
                return Poll::Ready(Some(output));
            }
        }
        if futures.is_empty() { Poll::Ready(None) } else { Poll::Pending }
    }
}
