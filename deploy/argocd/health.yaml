# Argo CD health checks for Fenceline. This is a patch, not a whole ConfigMap. See fenceline docs guides/gitops.
#
#   kubectl patch configmap argocd-cm -n argocd --type=merge --patch-file health.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.fenceline.dev_FencedResource: |
    local status = obj.status or {}
    if status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "waiting for the Fenceline controller" }
    end

    -- Degraded fails a sync immediately, so it excludes causes that a starting database or a later object can fix.
    local permanent = {
      BoundaryNotSupported = true, FieldsLost = true, ForeignLease = true, ImplausibleMark = true,
      InvalidSpec = true, IssuerMismatch = true, NewerFormat = true, StoreNotSupported = true,
      TokensExhausted = true,
    }
    local ready, cause = {}, nil
    for _, condition in ipairs(status.conditions or {}) do
      if condition.type == "Ready" then ready = condition end
      if condition.status == "False" and permanent[condition.reason] then cause = condition end
    end
    if ready.status == "True" then return { status = "Healthy", message = ready.message } end
    if cause ~= nil then return { status = "Degraded", message = cause.message } end
    if ready.reason == "Suspended" then return { status = "Suspended", message = ready.message } end
    return { status = "Progressing", message = ready.message }
  resource.customizations.health.fenceline.dev_FencedTask: |
    -- Version 0.1.0 writes no observedGeneration or kstatus conditions, and no status before the first attempt.
    local status = obj.status or { state = "Pending", reason = "Created" }
    if status.observedGeneration ~= nil and status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "waiting for the Fenceline controller" }
    end

    local message = status.state .. " (" .. status.reason .. ")"
    for _, condition in ipairs(status.conditions or {}) do
      if condition.type ~= "Reconciling" and condition.type ~= "Stalled" then
        message = message .. ": " .. condition.message
      end
    end

    local health = "Progressing"
    if status.state == "NeedsReconciliation" then
      health = "Degraded"
    elseif status.state == "Pending" and obj.spec.suspend then
      health = "Suspended"
    elseif status.state == "Succeeded" or obj.spec.jobTemplate == nil then
      health = "Healthy"
    elseif status.state == "Failed" then
      health = "Degraded"
    end
    return { status = health, message = message }
