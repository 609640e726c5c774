package billing;

import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.security.MessageDigest;
import java.time.Instant;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.stereotype.Component;
import org.springframework.util.Assert;
import org.springframework.web.filter.OncePerRequestFilter;

/** Stands for your application's login: each request needs the token, until that expires. */
@Component
class TokenFilter extends OncePerRequestFilter {
    private final byte[] expected;
    private final Instant expires;

    TokenFilter(@Value("${BILLING_TOKEN}") String token, @Value("${BILLING_TOKEN_EXPIRES}") String expires) {
        Assert.isTrue(token.length() >= 16, "BILLING_TOKEN needs at least 16 characters");
        this.expected = ("Bearer " + token).getBytes(UTF_8);
        this.expires = Instant.parse(expires);
    }

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        String given = request.getHeader("Authorization");
        boolean matches = given != null && MessageDigest.isEqual(given.getBytes(UTF_8), expected);
        if (matches && Instant.now().isBefore(expires)) {
            chain.doFilter(request, response);
            return;
        }
        // Like many Spring templates, this refuses with the HTTP status 200. The job's `expect` makes that a failure.
        response.setContentType("application/json");
        response.getWriter().write("{\"code\":401,\"msg\":\"invalid or expired token\"}");
    }
}
