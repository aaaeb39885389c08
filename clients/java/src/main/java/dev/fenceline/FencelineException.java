package dev.fenceline;

/** A failed Fenceline operation. It is unchecked, so that Spring rolls the transaction back. */
public class FencelineException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final String code;

  FencelineException(String code, String message, Throwable cause) {
    super(message, cause);
    this.code = code;
  }

  /**
   * The agent's code, such as {@code busy}, or {@code unreachable}, {@code boundary_closed}, {@code interrupted} or
   * {@code unfenced_transaction}.
   */
  public String code() {
    return code;
  }
}
