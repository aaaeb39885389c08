/** The version of this source tree. `npm run set-version` changes it together with its copies. */
export const releaseVersion = "0.2.0";
