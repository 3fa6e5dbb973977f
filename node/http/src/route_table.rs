//! A table of routes, from which both the router and the reference are made.

use axum::Router;
use axum::handler::Handler;
use axum::routing::{self, MethodRouter};

/// The purpose of a route that only nexus itself calls, and that may change between versions.
pub const INTERNAL: &str = "Internal";

/// One row of the reference.
#[derive(Debug, Clone)]
pub struct Route {
    /// The HTTP method.
    pub method: &'static str,
    /// The path, with its parameters in braces.
    pub path: String,
    /// An imperative phrase in Markdown, or [`INTERNAL`].
    pub purpose: &'static str,
}

/// Routes whose handlers need the state `S`.
#[derive(Debug)]
#[must_use]
pub struct Routes<S> {
    /// The handlers.
    pub router: Router<S>,
    /// The descriptions, in the order in which they were added.
    pub listing: Vec<Route>,
}

impl<S: Clone + Send + Sync + 'static> Default for Routes<S> {
    fn default() -> Self {
        Self { router: Router::new(), listing: Vec::new() }
    }
}

impl<S: Clone + Send + Sync + 'static> Routes<S> {
    /// Adds a `GET` route.
    pub fn get<T: 'static>(
        self,
        path: &str,
        to: impl Handler<T, S>,
        purpose: &'static str,
    ) -> Self {
        self.unlisted(path, routing::get(to)).describe("GET", path, purpose)
    }

    /// Adds a `POST` route.
    pub fn post<T: 'static>(
        self,
        path: &str,
        to: impl Handler<T, S>,
        purpose: &'static str,
    ) -> Self {
        self.unlisted(path, routing::post(to)).describe("POST", path, purpose)
    }

    /// Adds a `PUT` route.
    pub fn put<T: 'static>(
        self,
        path: &str,
        to: impl Handler<T, S>,
        purpose: &'static str,
    ) -> Self {
        self.unlisted(path, routing::put(to)).describe("PUT", path, purpose)
    }

    /// Adds a `DELETE` route.
    pub fn delete<T: 'static>(
        self,
        path: &str,
        to: impl Handler<T, S>,
        purpose: &'static str,
    ) -> Self {
        self.unlisted(path, routing::delete(to)).describe("DELETE", path, purpose)
    }

    /// Adds a handler that the reference leaves out, such as one that explains a wrong path.
    pub(crate) fn unlisted(self, path: &str, handler: MethodRouter<S>) -> Self {
        Self { router: self.router.route(path, handler), ..self }
    }

    pub(crate) fn merge(mut self, other: Self) -> Self {
        self.listing.extend(other.listing);
        Self { router: self.router.merge(other.router), ..self }
    }

    fn describe(mut self, method: &'static str, path: &str, purpose: &'static str) -> Self {
        self.listing.push(Route { method, path: path.to_owned(), purpose });
        self
    }
}
