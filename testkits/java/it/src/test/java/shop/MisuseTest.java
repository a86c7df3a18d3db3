package shop;

import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;
import static org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder.request;

import io.github.gregorbroker.GregorTest;
import org.junit.jupiter.api.Test;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.springframework.boot.test.context.SpringBootTest;

class MisuseTest {
    @SpringBootTest
    @GregorTest
    static class WithSpring {
        @Test
        void wouldUseAnotherCluster() {}
    }

    @Test
    void springGetsTheRecipe() {
        var results = new SummaryGeneratingListener();
        LauncherFactory.create().execute(request().selectors(selectClass(WithSpring.class)).build(), results);
        String message = results.getSummary().getFailures().get(0).getException().getMessage();
        assertTrue(message.contains("@DynamicPropertySource"), message);
    }
}
