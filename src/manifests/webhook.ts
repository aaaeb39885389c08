/** The MutatingWebhookConfiguration for agent injection. */
import { type JsonSchema } from "./definition.ts";
import { injectLabel, injectPath, webhookName } from "../api/injection.ts";

/**
 * Matches only labeled pods outside kube-system and Fenceline's namespace, so the webhook cannot block its own
 * dependencies. `service` is called on port 8443. `caBundle` is filled in after installation.
 */
export const injectionWebhook = (options: { systemNamespace: string; service: string }): JsonSchema => ({
  apiVersion: "admissionregistration.k8s.io/v1",
  kind: "MutatingWebhookConfiguration",
  metadata: { name: webhookName, labels: { "app.kubernetes.io/name": "fenceline" } },
  webhooks: [
    {
      name: webhookName,
      admissionReviewVersions: ["v1"],
      sideEffects: "NoneOnDryRun",
      failurePolicy: "Fail",
      // Another webhook may insert a container before the agent, or add one that needs our mount.
      reinvocationPolicy: "IfNeeded",
      matchPolicy: "Equivalent",
      timeoutSeconds: 5,
      clientConfig: {
        service: { namespace: options.systemNamespace, name: options.service, port: 8443, path: injectPath },
      },
      rules: [
        {
          apiGroups: [""],
          apiVersions: ["v1"],
          operations: ["CREATE"],
          resources: ["pods"],
          scope: "Namespaced",
        },
      ],
      objectSelector: { matchLabels: { [injectLabel]: "true" } },
      namespaceSelector: {
        matchExpressions: [
          {
            key: "kubernetes.io/metadata.name",
            operator: "NotIn",
            values: ["kube-system", options.systemNamespace],
          },
        ],
      },
    },
  ],
});
