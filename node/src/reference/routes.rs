//! The reference of HTTP routes.

use super::markdown_table;

pub(super) fn page() -> String {
    let mut rows: Vec<_> = nexus_node_web::server::listing()
        .into_iter()
        .map(|route| {
            [route.method.to_owned(), format!("`{}`", route.path), route.purpose.to_owned()]
        })
        .collect();
    rows.sort_by_key(|[_, path, _]| path.clone());
    let routes = markdown_table(["Method", "Path", "Purpose"], rows);
    format!(
        "# HTTP routes

[HTTP](http.md#http) explains authentication, responses and retries. Parameters are in
parentheses; `adapter/contract/src` defines the bodies. Internal routes may change between versions.

Routes under `/api/coding` use the records and error codes of nanoMuse. Most take `device` to select
another machine.

Agent tokens work only on their own socket and TLS port. Those serve `/api/tools`,
`/api/tools/call`, `/mcp`, `POST /api/hook`, `/api/wait`, `/health`, and `GET /api/nodes`, which
lists the TLS addresses of all machines.

{routes}
"
    )
}
