/** Checks at compile time that our schemas of built-in objects agree with the models of @kubernetes/client-node. */

/** `Model`, reduced to the fields of `Ours`. A field that the model lacks becomes `never`; timestamps stay strings. */
type Projection<Ours, Model> = unknown extends Ours
  ? unknown
  : Ours extends null | undefined
    ? Ours
    : Ours extends readonly (infer Item)[]
      ? Projection<Item, Model extends (infer ModelItem)[] ? ModelItem : never>[]
      : Ours extends object
        ? {
            [Field in keyof Ours]: string extends Field
              ? Ours[Field]
              : Field extends keyof Model
                ? Projection<Ours[Field], NonNullable<Model[Field]>>
                : never;
          }
        : Model extends Date
          ? string
          : Model;

/**
 * Returns a schema unchanged, and fails to compile unless each of its fields exists in `Model` with the same type.
 *
 * The models cannot replace the schemas: they validate nothing, keep every field in the cache, and round a Lease's
 * microsecond timestamps to a `Date`.
 */
export const subsetOf =
  <Model>() =>
  <Ours>(
    schema: { parse(value: unknown): Ours } & NoInfer<{ parse(value: unknown): Projection<Ours, Model> }>,
  ): { parse(value: unknown): Ours } =>
    schema;
