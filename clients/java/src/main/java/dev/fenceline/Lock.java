package dev.fenceline;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import javax.sql.DataSource;

/**
 * The granted locks of one request. Its tokens never change, and it is thread-safe. After a loss or release, every
 * use throws {@link LockLostException}.
 */
public final class Lock implements AutoCloseable {
  /** A running agent sends a line at least every 15 seconds. */
  private static final Duration MAX_SILENCE = Duration.ofSeconds(20);

  private final String description;
  private final AgentCall stream;
  private final String url;
  private final List<Grant> grants;
  private final boolean isTransactional;
  private final Map<?, ?> taskJson;
  private final Set<AgentCall> callsInFlight = ConcurrentHashMap.newKeySet();
  private final AtomicReference<String> endReason = new AtomicReference<>();
  private final AtomicBoolean needsRelease = new AtomicBoolean(true);
  private volatile boolean isUncertain;

  private Lock(String description, AgentCall stream, Map<?, ?> json) throws IOException {
    if (!(json.get("locks") instanceof List<?> locks)) {
      throw new IOException("the response is not a grant");
    }
    this.description = description;
    this.stream = stream;
    url = (String) json.get("url");
    grants = locks.stream().map(lock -> Grant.from((Map<?, ?>) lock)).toList();
    isTransactional = locks.stream()
        .anyMatch(lock -> Boolean.TRUE.equals(((Map<?, ?>) lock).get("fencedTransactions")));
    taskJson = (Map<?, ?>) json.get("task");
  }

  static Lock watch(String description, AgentCall stream, Map<?, ?> json) throws IOException {
    var lock = new Lock(description, stream, json);
    stream.setTimeout(MAX_SILENCE);
    var reader = new Thread(lock::readStates, "fenceline-lock");
    reader.setDaemon(true);
    reader.start();
    return lock;
  }

  /** The tokens, in the order of the request. */
  public List<Grant> grants() {
    check();
    return grants;
  }

  /**
   * The base URL for a provider SDK.
   *
   * @throws IllegalStateException unless exactly one of the locks has a Gateway boundary
   */
  public URI gatewayUrl() {
    var urls = grants().stream().flatMap(grant -> grant.gatewayUrl().stream()).toList();
    if (urls.size() != 1) {
      throw new IllegalStateException(description + " has " + urls.size()
          + " gateway URLs: lock one resource with a Gateway boundary, or choose from grants()");
    }
    return urls.get(0);
  }

  /**
   * The current attempt of the request's task.
   *
   * @throws IllegalStateException if the request named no task
   */
  public Task task() {
    check();
    if (taskJson == null) {
      throw new IllegalStateException(description + " has no task: call task(id) before acquire()");
    }
    return new Task(this, taskJson);
  }

  /** A view of a shared pool whose transactions present this lock's tokens, on any thread. */
  public DataSource fence(DataSource pool) {
    check();
    return new FencedDataSource(pool, this);
  }

  /** Runs work in a {@link LockScope}, so that a shared {@link FencedDataSource} presents this lock's tokens. */
  public void run(Runnable work) {
    var scope = openScope();
    try (scope) {
      work.run();
    }
  }

  /** Like {@link #run}, and returns the result. */
  public <T> T call(Supplier<T> work) {
    var scope = openScope();
    try (scope) {
      return work.get();
    }
  }

  /** The form of {@link #run} for work with checked exceptions, or with separate start and end callbacks. */
  public LockScope openScope() {
    check();
    return LockScope.open(this);
  }

  /** False while renewals are failing, and after the end. Start no unguarded work then. */
  public boolean isHeld() {
    return !hasEnded() && !isUncertain;
  }

  /**
   * Call this between the steps of long work. It sends no request.
   *
   * @throws LockLostException if the lock was lost or released
   */
  public void check() {
    throwIfEnded(null);
  }

  /**
   * Sets a new maximum duration, counted from now.
   *
   * @throws FencelineException if the agent does not confirm it
   */
  public void extend(Duration maxDuration) {
    post("extend", Map.of("maxSeconds", maxDuration));
  }

  /** Releases the lock. It never throws, because an error would invite a retry of work that has committed. */
  @Override
  public void close() {
    end("released");
    if (!needsRelease.getAndSet(false)) {
      return;
    }
    var wasInterrupted = Thread.interrupted();
    try (stream; var call = new AgentCall("release " + description)) {
      call.post(URI.create(url + "/release"), Map.of(), MAX_SILENCE);
    } catch (IOException | FencelineException error) {
      System.getLogger("dev.fenceline").log(Level.DEBUG, "released " + description + " by disconnecting", error);
    } finally {
      if (wasInterrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** Whether the tables may lack a trigger, which would reject a write without a token. */
  boolean isTransactional() {
    return isTransactional;
  }

  boolean hasEnded() {
    return endReason.get() != null;
  }

  void throwIfEnded(Throwable cause) {
    if (hasEnded()) {
      throw new LockLostException(description, endReason.get(), cause);
    }
  }

  /** Makes the lock unusable. The first reason is kept. */
  void end(String reason) {
    endReason.compareAndSet(null, reason);
    callsInFlight.forEach(AgentCall::close);
  }

  /** Waits for as long as the lock lasts, which can span an outage of the coordinator. */
  void post(String route, Map<String, ?> body) {
    var call = new AgentCall(route + " " + description);
    callsInFlight.add(call);
    try (call) {
      check();
      call.post(URI.create(url + "/" + route), body, Duration.ZERO);
    } catch (IOException error) {
      throwIfEnded(error);
      throw call.failure(error);
    } catch (FencelineException error) {
      if (List.of("lost", "stale_fencing_token").contains(error.code())) {
        end(error.code());
        throwIfEnded(error);
      }
      throw error;
    } finally {
      callsInFlight.remove(call);
    }
  }

  private void readStates() {
    try (stream) {
      var line = stream.readObject();
      while (!"lost".equals(line.get("state")) && !"released".equals(line.get("state"))) {
        isUncertain = !"held".equals(line.get("state"));
        line = stream.readObject();
      }
      end(Objects.toString(line.get("reason"), "released"));
    } catch (IOException error) {
      System.getLogger("dev.fenceline").log(Level.DEBUG, "the response for " + description + " ended", error);
    } finally {
      needsRelease.set(false);
      end("disconnected");
    }
  }
}
