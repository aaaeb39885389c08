/** Every code there is: its HTTP status and its meaning in one sentence. */
export const problems = {
  busy: { status: 409, title: "Another attempt holds the resource." },
  lost: { status: 409, title: "This attempt does not hold the resource any more." },
  not_held: { status: 409, title: "The right is not held at this moment." },
  stale_fencing_token: { status: 409, title: "A higher token was granted; this one is refused for good." },
  missing_fencing_token: { status: 428, title: "The operation carries no fencing token." },
  token_never_issued: { status: 409, title: "The token is above everything that was granted." },
  token_already_used: { status: 409, title: "This token has already carried its one effect." },
  tokens_exhausted: { status: 409, title: "The resource has no tokens left." },
  issuer_mismatch: { status: 409, title: "Another cluster issues the tokens of this resource." },
  boundary_closed: {
    status: 503,
    title: "The boundary lost its past and lets nobody in until it is re-opened.",
  },
  unknown_resource: { status: 404, title: "There is no such resource." },
  unknown_path: { status: 404, title: "There is no such path." },
  not_ready: { status: 503, title: "The resource cannot be granted yet." },
  outcome_unknown: {
    status: 503,
    title: "Nobody knows whether it was done; ask again with the same attempt.",
  },
  store_unavailable: { status: 503, title: "The API server or the token store does not answer." },
  overloaded: { status: 429, title: "Too many requests or waiters." },
  unauthenticated: { status: 401, title: "The bearer token is missing, expired or made for somebody else." },
  forbidden: { status: 403, title: "The caller may not do this." },
  invalid_request: { status: 400, title: "The request is malformed." },
  payload_too_large: { status: 413, title: "The request is too large." },
  idempotency_key_missing: { status: 400, title: "The operation carries no idempotency key." },
  idempotency_key_reused: { status: 422, title: "The idempotency key was used for a different request." },
  effect_in_flight: { status: 409, title: "The same effect is in flight." },
  effect_unknown: { status: 502, title: "The effect was sent, and its outcome is unknown." },
  effect_expired: { status: 409, title: "The effect has ended, and its response is not stored." },
  effect_ended: { status: 409, title: "The effect is not unknown: there is nothing to reconcile." },
  unknown_effect: { status: 404, title: "Nothing was ever sent under this name." },
  unknown_task: { status: 404, title: "There is no such task." },
  task_ended: { status: 409, title: "The task has ended, or somebody must look first: nothing is begun." },
  task_undecided: {
    status: 409,
    title: "The task is in a state in which there is nothing of this to decide.",
  },
  checkpoint_out_of_order: { status: 409, title: "A later checkpoint is kept already." },
  redirect_blocked: { status: 502, title: "The provider's response leads outside the upstream." },
  upstream_unavailable: { status: 503, title: "The service behind the gateway does not answer." },
} as const satisfies Record<string, { status: number; title: string }>;

export type ProblemCode = keyof typeof problems;

/** What the guard in PostgreSQL refuses with: SQLSTATE and code. */
export const guardRefusals = {
  FNC01: "stale_fencing_token",
  FNC02: "missing_fencing_token",
  FNC03: "unknown_resource",
  FNC04: "token_never_issued",
  FNC06: "issuer_mismatch",
  FNC07: "boundary_closed",
  FNC08: "token_already_used",
} as const satisfies Record<string, ProblemCode>;
