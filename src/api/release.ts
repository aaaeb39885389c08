/** The version of this source tree. `npm run set-version` changes it together with its copies. */
export const releaseVersion = "0.3.0";

/** On the CRDs and the Service: the version of the manifests, whichever image they were installed with. */
export const versionAnnotation = "fenceline.dev/version";

/** The only version that predates {@link versionAnnotation}. */
export const unmarkedVersion = "0.1.0";

/** The version of the manifests that a CRD or the Service came from. */
export const readInstalledVersion = (metadata: {
  annotations?: Record<string, string> | undefined;
}): string => metadata.annotations?.[versionAnnotation] ?? unmarkedVersion;
