package com.yammer.metrics.core;

import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;

/** A meter whose count comes from another process. It is in this package because the constructor of Meter is not public. */
public final class RemoteMeter extends Meter {
    private final LongSupplier count;

    private RemoteMeter(MetricsRegistry registry, LongSupplier count) {
        super(registry.newScheduledThreadPool(2, "meter-tick"), "records", TimeUnit.SECONDS, Clock.defaultClock());
        this.count = count;
    }

    /** Adds a meter to the registry, or replaces the one with the same name. */
    public static void register(MetricsRegistry registry, MetricName name, LongSupplier count) {
        registry.removeMetric(name);
        registry.getOrAdd(name, new RemoteMeter(registry, count));
    }

    @Override public long count() { return count.getAsLong(); }
}
