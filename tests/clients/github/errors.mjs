// The two kinds of failure: an error that GitHub would return, and a broken API contract.

/** An error that GitHub would return. `errors` holds the details of a 422 response. */
export class ApiError extends Error {
  constructor(status, message, { errors, headers } = {}) {
    super(message);
    Object.assign(this, { status, errors, headers });
  }
}

/** A request or response that breaks the published schema, or that this server does not support. */
export class Violation extends Error {}

/** Returns `value`, or fails with 404 if it is missing. */
export function found(value) {
  if (!value) throw new ApiError(404, "Not Found");
  return value;
}
